#include "lib/tensor/move_journal.hpp"

#include "lib/state/saved_state.hpp"

namespace gossamer {
namespace {

/// The moves follow this head. The outer optimiser's factors depend on the number of ranks.
struct JournalHead {
  double alpha;
  double beta;
  std::uint64_t is_known;
  std::uint64_t checksum;
};

/// The dimensions, the bytes and the squares of OwnMoves follow this head.
struct MoveHead {
  std::uint8_t replaces;
  std::uint8_t is_outer_step;
  std::uint8_t is_transcript;
  std::uint8_t is_precise;  // The values have the common model's precision, and not the tensor's type.
  std::uint32_t dimensions;
  std::uint64_t first;
  std::uint64_t bytes;
  std::uint64_t ranks = 0;  // The last three fields are those of OwnMoves. They are 0 unless the step is adaptive.
  std::uint64_t steps = 0;
  std::uint64_t squares = 0;
};

void warn_of_divergence(const Plan& plan) {
  if (plan.team().rank != 0) return;
  plan.team().log.warn("the training of '", plan.name(), "' diverges: the ranks move ever further between exchanges. ",
                       "The outer steps are smaller from now on. If this warning returns, lower the learning rate or ",
                       "the momentum of the ranks' own optimiser");
}

void note_for_report(const CommonModel& common, const CommonModel::Part& mean, const Plan& plan, bool adapts) {
  OuterFigures figures{plan.own_square(), mean_square_of(mean.type, mean.values),
                       mean_square_of(common.precision(), common.values(mean.elements()))};
  if (adapts) {
    const std::span<const float> gains = common.gains(mean.elements());
    figures.least_gain = static_cast<double>(std::ranges::min(gains));
    figures.most_gain = static_cast<double>(std::ranges::max(gains));
  }
  Observations& noted = *plan.team().observations;
  const Lock lock(noted.mutex);
  noted.outer = figures;
}

}  // namespace

SumTranscript* MoveJournal::next_transcript() {
  transcript_ = {};
  return entries_ ? &transcript_ : nullptr;
}

void MoveJournal::move(std::optional<CommonModel::Step> step, const CommonModel::Part& result, const Plan& plan,
                       const OwnMoves* own) {
  if (own == nullptr) {
    step ? common_.take(*step, result) : common_.set(result);
  } else if (common_.take_adaptive(result, *own)) {
    warn_of_divergence(plan);
  }
  if (step == CommonModel::Step::outer && result.count() > 0) note_for_report(common_, result, plan, own != nullptr);
  if (!entries_) return;
  const Shape& shape = plan.shape();
  const std::vector<std::byte> encoded = transcript_.encode(plan.codec_spec());
  const bool replays = !transcript_.is_empty() && SumTranscript::gives(encoded, shape, result.values);
  const Bytes bytes = replays ? Bytes(encoded) : result.values;
  const OwnMoves told = own != nullptr ? *own : OwnMoves();
  const MoveHead head{!step,
                      step == CommonModel::Step::outer,
                      replays,
                      result.type == common_.precision(),
                      static_cast<std::uint32_t>(shape.dims.size()),
                      result.first,
                      bytes.size(),
                      told.ranks,
                      told.steps,
                      told.squares.size()};
  for (const Bytes part : {Bytes(std::as_bytes(std::span(&head, 1))), std::as_bytes(std::span(shape.dims)), bytes,
                           std::as_bytes(std::span(told.squares))}) {
    entries_->insert(entries_->end(), part.begin(), part.end());
  }
}

std::vector<std::byte> MoveJournal::close() {
  if (!entries_) return {};
  std::vector<std::byte> journal(sizeof(JournalHead) + entries_->size());
  const OuterRule rule = common_.rule().value_or(OuterRule());
  ByteWriter writer(journal);
  writer.put(JournalHead{rule.alpha, rule.beta, common_.is_known(), checksum()});
  writer.put_bytes(*entries_);
  entries_.reset();
  return journal;
}

void MoveJournal::replay(Bytes journal) {
  ByteReader reader(journal);
  const auto head = reader.get<JournalHead>();
  if (std::optional<OuterRule>& rule = common_.rule()) {
    rule->alpha = head.alpha;
    rule->beta = head.beta;
  }
  while (reader.remaining() > 0) replay_move(reader);
  if (head.is_known != 0) common_.mark_known();
  if (checksum() != head.checksum) fail(Status::corrupt, "the common model comes out with other bits");
}

void MoveJournal::replay_move(ByteReader& reader) {
  const auto head = reader.get<MoveHead>();
  Shape shape{head.is_precise != 0 ? common_.precision() : common_.type(), {}};
  double count = 1;  // A double cannot overflow unnoticed.
  while (shape.dims.size() < head.dimensions)
    count *= static_cast<double>(shape.dims.emplace_back(reader.get<std::size_t>()));
  if (!(static_cast<double>(head.first) + count <= static_cast<double>(common_.count()))) {
    fail(Status::corrupt, "a move exceeds the common model");
  }
  std::vector<std::byte> values(shape.bytes());
  const Bytes bytes = reader.take(head.bytes);
  if (head.is_transcript != 0) {
    SumTranscript::replay(bytes, shape, values);
  } else {
    std::ranges::copy(ByteReader(bytes).take(values.size()), values.begin());
  }
  const CommonModel::Part result{shape.dtype, values, head.first};
  if (head.replaces != 0) return common_.set(result);
  OwnMoves own{head.ranks, head.steps};
  while (own.squares.size() < head.squares) own.squares.push_back(reader.get<double>());
  if (head.squares > 0) return static_cast<void>(common_.take_adaptive(result, own));
  common_.take(head.is_outer_step != 0 ? CommonModel::Step::outer : CommonModel::Step::flush, result);
}

std::uint64_t MoveJournal::checksum() const noexcept {
  return checksum_of(std::as_bytes(common_.state()));
}

}  // namespace gossamer
