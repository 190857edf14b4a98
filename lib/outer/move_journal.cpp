#include "lib/outer/move_journal.hpp"

#include <array>

#include "base/checksum.hpp"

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

}  // namespace

SumTranscript* MoveJournal::next_transcript() {
  transcript_ = {};
  return entries_ ? &transcript_ : nullptr;
}

void MoveJournal::record(const CommonModel::Move& move, const Plan& plan) {
  if (!entries_) return;
  const CommonModel::Part& result = move.mean;
  const Shape& shape = plan.shape();
  const std::vector<std::byte> encoded = transcript_.encode(plan.codec_spec());
  const bool replays = !transcript_.is_empty() && SumTranscript::gives(encoded, shape, result.values);
  const Bytes bytes = replays ? Bytes(encoded) : result.values;
  const OwnMoves told = move.own != nullptr ? *move.own : OwnMoves();
  const MoveHead head{move.step == CommonModel::Step::first,
                      move.step == CommonModel::Step::outer,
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
  OwnMoves own{head.ranks, head.steps};
  while (own.squares.size() < head.squares) own.squares.push_back(reader.get<double>());
  CommonModel::Step step = head.is_outer_step != 0 ? CommonModel::Step::outer : CommonModel::Step::flush;
  if (head.replaces != 0) step = CommonModel::Step::first;
  common_.take({step, {shape.dtype, values, head.first}, head.squares > 0 ? &own : nullptr});
}

std::uint64_t MoveJournal::checksum() const noexcept {
  CommonModel::State& state = common_.state();
  std::uint64_t sum = state.is_known ? 1 : 0;
  const auto add = [&](Bytes part) {
    const std::array both = {sum, checksum_of(part)};
    sum = checksum_of(std::as_bytes(std::span(both)));
  };
  add(state.weights);
  add(state.momentum);
  for (const Gains::Fragment& fragment : state.gains.fragments()) {
    add(std::as_bytes(std::span(&fragment.history, 1)));
    add(std::as_bytes(std::span(fragment.gains)));
  }
  return sum;
}

}  // namespace gossamer
