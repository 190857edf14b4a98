#include "lib/plan/header_exchange.hpp"

#include <map>
#include <utility>

#include "compress/kernels/kernels.hpp"
#include "lib/collectives/combination.hpp"
#include "lib/collectives/gather_broadcast.hpp"
#include "lib/engine/data_error.hpp"

namespace gossamer {
namespace {

/// Records go by a board only if all hosts have the same number of ranks.
bool takes_records(const std::shared_ptr<HostBoard>& board) noexcept {
  return board != nullptr && board->group().even();
}

/// Takes the magnitude out of a record's header.
Magnitudes take_magnitude(CallHeader& header) noexcept {
  const Magnitudes packed{.leader = static_cast<std::uint32_t>(header.rank)};
  header.rank = packed.rank_of_largest();
  return Magnitudes::of(header.rank, packed.largest());
}

}  // namespace

HeaderExchange::HeaderExchange(const Team& team, const std::shared_ptr<HostBoard>& board, Extras extras,
                               Piggyback* piggyback)
    : HeaderExchange(team.engine->memory(),
                     team.shortcuts.for_records(takes_records(board) ? board->group().between : team.dimensions),
                     team.shortcuts.for_records(team.dimensions), extras, takes_records(board) ? board : nullptr) {
  piggyback_ = piggyback;
}

HeaderExchange::HeaderExchange(MessageMemory& memory, const std::vector<RankDimension>& dimensions,
                               const std::vector<RankDimension>& of_all, Extras extras,
                               std::shared_ptr<HostBoard> board)
    : dimensions_(dimensions),
      of_all_(of_all),
      ranks_(static_cast<int>(ranks_of(of_all))),
      extras_(extras),
      board_(std::move(board)),
      record_bytes_(extras.record_bytes(false)),
      records_(memory),
      own_summary_(memory) {
  const auto ranks = static_cast<std::size_t>(ranks_);
  if (board_ ? board_->group().merges_records() : merges_records(ranks)) {
    const std::size_t each = extras.record_bytes(true);
    merge_.emplace(memory, dimensions, each);
    record_bytes_ -= extras.shown_bytes;
    own_summary_.resize(each);
    shown_.push_back(own_summary_.data() + sizeof(HeaderSummary));
    return;
  }
  records_.resize(ranks * record_bytes_);
  for (std::size_t i = 0; extras.shown_bytes > 0 && i < ranks; ++i) {
    shown_.push_back(record(i).last(extras.shown_bytes).data());
  }
}

std::size_t HeaderExchange::board_bytes(const HostGroup& group, std::size_t shown_bytes) noexcept {
  const Extras most{true, shown_bytes, true};
  return group.merges_records() ? most.record_bytes(true) : group.hosts * most.record_bytes(false);
}

Task HeaderExchange::run(Call& call, CallHeader mine, Measured measured, Bytes data) {
  // A failed rank would never show its record, and a send that it has left under way may still read this rank's.
  call.engine.expect_all_ranks(call);
  Task exchange = merge_ ? merge(call, mine, measured, data) : gather(call, mine, measured, data);
  co_await exchange;
  if (!merge_) summarise_records();
  conclude(call, mine);
}

bool HeaderExchange::try_at_once(Call& call, const CallHeader& mine, Bytes data) {
  const MutableBytes own = record(own_record(dimensions_));
  if (!piggyback_->try_to_gather(call, {records_, record_bytes_}, write_own_record(own, mine, {}, data))) return false;
  for (int i = 0; i < ranks_; ++i) {
    if (!is_same_but_rank(record(static_cast<std::size_t>(i)), own)) return false;
  }
  piggyback_->end_gather();
  return true;
}

/// In a record the bits of the rank that no rank needs have the rank's magnitude.
CallHeader HeaderExchange::with_magnitude(CallHeader mine) const noexcept {
  mine.rank = static_cast<std::int32_t>(Magnitudes::of(mine.rank, magnitude_).leader);
  return mine;
}

void HeaderExchange::take(Call& call, const CallHeader& mine, std::span<const CallHeader> all) {
  const Bytes bytes = std::as_bytes(all);
  records_.assign(bytes.begin(), bytes.end());
  summarise_records();
  conclude(call, mine);
}

void HeaderExchange::conclude(Call& call, const CallHeader& mine) {
  magnitude_ = 0;
  NormWatch* const watch = std::exchange(watch_, nullptr);
  call.all_joined();
  compare(call.name(), mine);
  if (watch == nullptr || summary_.magnitudes.smallest == 0) return;
  if (const std::optional<Error> refusal = watch->judge(summary_.magnitudes, mine.op, call.name()))
    throw Error(*refusal);
}

// ---- Gathering ------------------------------------------------------------------------------------------------------

void HeaderExchange::write_record(MutableBytes out, const CallHeader& mine, const Measured& measured) const {
  ByteWriter writer(out);
  writer.put(with_magnitude(mine));
  if (extras_.has_note) writer.put(note_);
  if (extras_.measures) writer.put(measured);
}

/// Returns the bytes that are used.
std::size_t HeaderExchange::write_own_record(MutableBytes own, const CallHeader& mine, const Measured& measured,
                                             Bytes data) const {
  write_record(own, mine, measured);
  ByteWriter(own.last(extras_.shown_bytes)).put_bytes(data);
  return record_bytes_ - extras_.shown_bytes + data.size();
}

/// Fills records_. On a board the ranks of a host are neighbours in it: each first gets the records of those who have
/// its place on other hosts.
Task HeaderExchange::gather(Call& call, const CallHeader& mine, const Measured& measured, Bytes data) {
  const std::size_t before = board_ ? board_->group().ranks.digit * board_->group().hosts : 0;
  const std::size_t used = write_own_record(record(before + own_record(dimensions_)), mine, measured, data);
  if (!board_) {
    if (piggyback_ != nullptr) return piggyback_->gather(call, {records_, record_bytes_}, used);
    return gather_records(call, dimensions_, Phase::agree, {records_, record_bytes_});
  }
  if (board_->group().hosts > 1) return gather_between_hosts(call);
  return board_->gather(call, records_, used);
}

Task HeaderExchange::gather_between_hosts(Call& call) {
  const HostGroup& group = board_->group();
  const std::size_t of_place = group.hosts * record_bytes_;
  const MutableBytes own = MutableBytes(records_).subspan(group.ranks.digit * of_place, of_place);
  co_await gather_records(call, dimensions_, Phase::agree, {own, record_bytes_});
  co_await board_->gather(call, records_);
}

/// Goes through the records in their order, which is the same on all ranks. So all ranks get the same sums to the bit.
void HeaderExchange::summarise_records() {
  for (int i = 0; i < ranks_; ++i) {
    ByteReader reader(record(static_cast<std::size_t>(i)));
    auto theirs = reader.get<CallHeader>();
    const Magnitudes magnitude = take_magnitude(theirs);
    const AverageNote their_note = extras_.has_note ? reader.get<AverageNote>() : AverageNote();
    HeaderSummary next = HeaderSummary::of(theirs, extras_.measures ? reader.get<Measured>() : Measured(), their_note);
    next.magnitudes = magnitude;
    if (i == 0) {
      summary_ = next;
    } else {
      summary_.add(next);
    }
  }
}

// ---- Merging --------------------------------------------------------------------------------------------------------

/// On a board the ranks of a host merge first, and only the roots exchange messages. The details do not go by the
/// board, since the sum that may follow relies on the board's last gather.
Task HeaderExchange::merge(Call& call, CallHeader mine, Measured measured, Bytes data) {
  records_ = MessageVector<>(call.engine.memory());
  ByteWriter writer(own_summary_);
  HeaderSummary of_rank = HeaderSummary::of(mine, extras_.measures ? measured : Measured(), note_);
  of_rank.magnitudes = Magnitudes::of(mine.rank, magnitude_);
  writer.put(of_rank);
  writer.put_bytes(data);
  const auto into_own = [&](const std::vector<const std::byte*>& all) { merge_into_own(all, mine, data.size()); };
  const MergedRecord own{own_summary_, into_own};
  if (board_) {
    co_await board_->await_children(call);
    of_board_.assign(1, own_summary_.data());
    board_->list_children(of_board_);
    into_own(of_board_);
  }
  if (!board_ || board_->is_root()) {
    Task by_messages = piggyback_ != nullptr ? piggyback_->merge(call, own) : merge_->run(call, own);
    co_await by_messages;
  }
  if (board_) co_await board_->get_from_root(call, own.own.first(sizeof(HeaderSummary) + data.size()));
  summary_ = ByteReader(own_summary_).get<HeaderSummary>();
  summary_.header = mine;
  if (summary_.is_plain != 0) co_return;
  records_.resize(static_cast<std::size_t>(ranks_) * record_bytes_);
  write_record(record(own_record(of_all_)), mine, measured);
  co_await gather_records(call, of_all_, Phase::agree, {records_, record_bytes_});
}

/// Ranks that make different calls reduce each other's data wrongly, and then refuse the call.
void HeaderExchange::merge_into_own(const std::vector<const std::byte*>& all, const CallHeader& mine,
                                    std::size_t data_bytes) {
  const auto summary_at = [](const std::byte* at) {
    return ByteReader({at, sizeof(HeaderSummary)}).get<HeaderSummary>();
  };
  HeaderSummary together = summary_at(all.front());
  for (std::size_t i = 1; i < all.size(); ++i) together.add(summary_at(all[i]));
  together.header = mine;
  const MutableBytes own = own_summary_;
  ByteWriter(own).put(together);
  const MutableBytes values = own.subspan(sizeof together, data_bytes);
  if (!is_exact(mine.reduction)) {
    kernels::sum(extras_.dtype, {all, sizeof together}, 1, values, nullptr);
    return;
  }
  for (const std::byte* const theirs : all) {
    if (theirs != own.data()) combine(mine.reduction, extras_.dtype, {theirs + sizeof together, data_bytes}, values);
  }
}

// ---- What the records say -------------------------------------------------------------------------------------------

/// Goes through the records in their order, which is the same on all ranks. So all ranks find the same error.
void HeaderExchange::compare(std::string_view tensor, const CallHeader& mine) const {
  if (summary_.is_plain != 0) return;
  int nonfinite = -1;  // the first rank with NaN or Inf
  bool any_other_owner = false;
  for (int i = 0; i < ranks_; ++i) {
    const CallHeader other = header(i);
    expect_same_call(tensor, other, mine);
    if (other.refusal != 0) {
      const bool unsupported = other.refusal == static_cast<std::uint8_t>(Status::unsupported);
      fail_for_data(tensor, other.rank, unsupported ? Status::unsupported : Status::argument);
    }
    if (!other.is_finite && nonfinite < 0) nonfinite = other.rank;
    any_other_owner = any_other_owner || other.residual_owner() != other.rank;
  }
  if (any_other_owner) expect_each_residual_once(tensor);
  // Last, since under nonfinite=spread the call then succeeds.
  if (nonfinite >= 0) fail(Status::numeric, "the input of rank ", nonfinite, " to '", tensor, "' has NaN or Inf");
}

CallHeader HeaderExchange::header(int number) const {
  if (!records_.empty()) {
    auto theirs =
        ByteReader(Bytes(records_).subspan(static_cast<std::size_t>(number) * record_bytes_)).get<CallHeader>();
    take_magnitude(theirs);
    return theirs;
  }
  CallHeader alike = summary_.header;
  alike.rank = number;
  return alike;
}

AverageNote HeaderExchange::note(int number) const {
  const std::size_t at = static_cast<std::size_t>(number) * record_bytes_ + sizeof(CallHeader);
  return ByteReader(Bytes(records_).subspan(at)).get<AverageNote>();
}

bool HeaderExchange::any_resets_codec() const {
  return any([](const CallHeader& theirs) { return theirs.resets_codec; });
}

bool HeaderExchange::any(FunctionRef<bool(const CallHeader&)> predicate) const {
  if (summary_.is_plain != 0) return predicate(summary_.header);
  for (int i = 0; i < ranks_; ++i) {
    if (predicate(header(i))) return true;
  }
  return false;
}

/// Two ranks may have loaded the same saved state.
void HeaderExchange::expect_each_residual_once(std::string_view tensor) const {
  std::map<int, int> loaded_by;  // rank, by the rank whose residual it has loaded
  for (int i = 0; i < ranks_; ++i) {
    const CallHeader other = header(i);
    const auto [first, alone] = loaded_by.emplace(other.residual_owner(), other.rank);
    if (alone) continue;
    throw DataError(
        Status::mismatch,
        sentence("ranks ", first->second, " and ", other.rank, " have both loaded the state of '", tensor,
                 "' that rank ", other.residual_owner(), " has saved: its residual would count twice. Load on each ",
                 "rank the state that it has saved itself"));
  }
}

}  // namespace gossamer
