#include "lib/collectives/piggyback.hpp"

#include <algorithm>
#include <utility>

#include "base/sum_limits.hpp"
#include "compress/kernels/kernels.hpp"
#include "lib/collectives/call_header.hpp"

namespace gossamer {
namespace {

constexpr std::size_t kUnevenBytes = 64;  // A part may be longer than the others by some elements.

/// Doubling along these dimensions takes half the steps of halving and gathering, but sends more bytes.
std::size_t longest_for_doubling(std::span<const RankDimension> dimensions) noexcept {
  double peers = 0;
  double ranks = 1;
  for (const RankDimension& dimension : dimensions) {
    peers += static_cast<double>(dimension.size - 1);
    ranks *= static_cast<double>(dimension.size);
  }
  const double further = peers - 2 * (ranks - 1) / ranks;
  if (further <= 0) return SIZE_MAX / 2;
  return static_cast<std::size_t>(limits::kBytesOfAStep * static_cast<double>(dimensions.size()) / further);
}

/// Calls visit(number, outgoing, incoming) with the most bytes that a message along each dimension can have.
template <typename Visit>
void for_message_sizes(const std::vector<RankDimension>& dimensions, Piggyback::Sizes sizes, const Visit& visit) {
  for (std::size_t i = 0; i < dimensions.size(); ++i) {
    const std::size_t whole = longest_for_doubling(std::span(dimensions).subspan(i));
    for (std::size_t* const bytes : {&sizes.own, &sizes.most}) {
      *bytes = std::max(std::min(*bytes, whole), *bytes / dimensions[i].size);
    }
    const std::size_t besides = sizeof(std::uint64_t) + sizes.record + kUnevenBytes;
    visit(i, sizes.own + besides, sizes.most + besides);
    if (!merges_records(ranks_of(dimensions))) sizes.record *= dimensions[i].size;
  }
}

std::size_t piggyback_bytes(const std::vector<RankDimension>& dimensions, const Piggyback::Sizes& sizes) {
  std::size_t bytes = Slots::room_for(sizes.own);
  for_message_sizes(dimensions, sizes, [&](std::size_t i, std::size_t outgoing, std::size_t incoming) {
    bytes += (dimensions[i].size - 1) * (Slots::room_for(outgoing) + Slots::room_for(incoming));
  });
  return bytes;
}

/// Calls visit(record) for each record that the rank with this digit has before the step along the dimension.
template <typename Visit>
void for_records_of(Records records, std::size_t own, const RankDimension& dimension, std::size_t digit,
                    const Visit& visit) {
  const std::size_t stride = dimension.chunks_per_digit;
  for (std::size_t i = digit * stride + own % stride; i * records.size < records.all.size();
       i += stride * dimension.size) {
    visit(records.all.subspan(i * records.size, records.size));
  }
}

/// These are the tags of gather_records(), so that the headers of other calls on the tensor arrive, too.
std::uint64_t piggyback_tag(const Call& call, Phase phase, const RankDimension& dimension, std::size_t sender) {
  return call.tag.at(phase, 0, 0, dimension.index, dimension.direct ? static_cast<std::uint32_t>(sender) : 0);
}

}  // namespace

bool Piggyback::suits(const std::vector<RankDimension>& dimensions) noexcept {
  return ranks_of(dimensions) > 1 && std::ranges::all_of(dimensions, [](const RankDimension& dimension) {
           return dimension.size <= (dimension.direct ? limits::kPeersAtOnce : 2);
         });
}

Piggyback::Piggyback(Engine& engine, const std::vector<RankDimension>& dimensions, const Sizes& sizes)
    : own_record_(own_record(dimensions)),
      records_vary_(sizes.records_vary),
      memory_(engine.memory(), piggyback_bytes(dimensions, sizes)),
      room_for_sums_(memory_.take(sizes.own)) {
  for_message_sizes(dimensions, sizes, [&](std::size_t i, std::size_t outgoing, std::size_t incoming) {
    const RankDimension& dimension = dimensions[i];
    Step& step = steps_.emplace_back(dimension, longest_for_doubling(std::span(dimensions).subspan(i)));
    for (std::size_t distance = 1; distance < dimension.size; ++distance) {
      Link& link = step.links.emplace_back(engine, (dimension.digit + distance) % dimension.size);
      link.outgoing = memory_.take(outgoing);
      link.incoming = memory_.take(incoming);
    }
  });
}

void Piggyback::load(DType dtype, Bytes values) noexcept {
  dtype_ = dtype;
  loaded_ = values;
}

bool Piggyback::halves(std::size_t bytes) const noexcept {
  return std::ranges::any_of(steps_, [&](const Step& step) { return bytes > step.longest_whole; });
}

/// The values that the rank with this digit sums in the step.
Piggyback::Range Piggyback::part_of(const Step& step, std::size_t digit) const noexcept {
  if (!step.halves) return step.range;
  const std::size_t width = size_of(dtype_);
  const auto border = [&](std::size_t i) { return step.range.bytes / width * i / step.dimension.size * width; };
  return {step.range.offset + border(digit), border(digit + 1) - border(digit)};
}

Task Piggyback::abandoning(Call& /*call*/, Task task) {
  try {
    co_await task;
  } catch (...) {
    abandon();
    throw;
  }
}

void Piggyback::abandon() noexcept {
  for (Step& step : steps_) {
    for (Link& link : step.links) link.send.abandon(), link.receive.abandon();
  }
}

// ---- Records and partial sums ---------------------------------------------------------------------------------------

Task Piggyback::gather(Call& call, Records records, std::size_t used) {
  try {
    if (!std::exchange(has_begun_, false)) begin_gather(call, records, used);
    loaded_ = {};  // The job has loaded the values again.
    if (early_failure_) std::rethrow_exception(std::exchange(early_failure_, nullptr));
    call.at("agreement", steps_.size() - 1, steps_.size());
    while (step_ < steps_.size()) {
      call.at("agreement", step_, steps_.size());
      for (Link& link : steps_[step_].links) co_await link.receive.done(call);
      end_step(call, records);
    }
    for (Step& step : steps_) {
      for (Link& link : step.links) co_await link.send.done(call);
    }
  } catch (...) {
    abandon();
    throw;
  }
}

Task Piggyback::merge(Call& call, MergedRecord record) {
  merged_ = record;
  return gather(call, {record.own, record.own.size()}, record.own.size());
}

bool Piggyback::try_to_gather(Call& call, Records records, std::size_t used) noexcept {
  const auto has_arrived = [&](const Link& link) { return call.engine.spin_for(link.receive); };
  const auto has_left = [&](const Link& link) { return call.engine.spin_for(link.send); };
  has_begun_ = true;
  try {
    begin_gather(call, records, used);
    while (step_ < steps_.size()) {
      if (!std::ranges::all_of(steps_[step_].links, has_arrived)) return false;
      end_step(call, records);
    }
    return std::ranges::all_of(steps_, [&](const Step& step) { return std::ranges::all_of(step.links, has_left); });
  } catch (...) {
    early_failure_ = std::current_exception();
    return false;
  }
}

void Piggyback::begin_gather(Call& call, Records records, std::size_t used) {
  used_ = records_vary_ ? used : records.size;
  sums_ = std::exchange(loaded_, {});
  first_ = 0;
  share_ = sums_.size();
  step_ = 0;
  begin_step(call, steps_.front(), records);
}

/// Takes the messages that have arrived, and sends those of the next step.
void Piggyback::end_step(Call& call, Records records) {
  for (const Link& link : steps_[step_].links) call.traffic.received += link.receive.bytes();
  take_along(steps_[step_], records);
  if (++step_ == steps_.size()) return;
  kernels::sum(dtype_, summands_, 1, room_for_sums_.subspan(first_, sums_.size()), nullptr);
  begin_step(call, steps_[step_], records);
}

/// Later steps post no receives yet: an endpoint that awaits a single peer reads its socket without asking epoll.
void Piggyback::begin_step(Call& call, Step& step, Records records) {
  const RankDimension& dimension = step.dimension;
  for (Link& link : step.links) {
    link.receive.receive(dimension.peers[link.digit], piggyback_tag(call, Phase::agree, dimension, link.digit),
                         link.incoming);
  }
  step.range = {first_, sums_.size()};
  step.halves = share_ > step.longest_whole;
  if (step.halves) share_ /= dimension.size;
  for (Link& link : step.links) {
    ByteWriter message(link.outgoing);
    const auto put = [&](Bytes record) { message.put_bytes(record.first(used_)); };
    if (!merged_.merge && records_vary_) message.put(std::uint64_t{used_});
    merged_.merge ? put(merged_.own) : for_records_of(records, own_record_, dimension, dimension.digit, put);
    const Range part = part_of(step, link.digit);
    const Bytes values = sums_.subspan(part.offset - first_, part.bytes);
    // The first step sends the program's values, which stay. A later step's sums are overwritten by the next step.
    const Bytes tail = &step == &steps_.front() ? values : Bytes();
    if (tail.empty()) message.put_bytes(values);
    static_cast<void>(message.take(tail.size()));
    link.send.send_with_tail(dimension.peers[link.digit], piggyback_tag(call, Phase::agree, dimension, dimension.digit),
                             link.outgoing.first(message.written().size()), tail, call.traffic);
  }
}

/// Reads the records of a peer's message, and returns the peer's own record.
Bytes Piggyback::take_records(ByteReader& message, const RankDimension& dimension, std::size_t digit, Records records) {
  if (merged_.merge) {
    to_be_merged_[digit] = message.take(records.size).data();
    return {to_be_merged_[digit], records.size};
  }
  const std::uint64_t used = records_vary_ ? message.get<std::uint64_t>() : records.size;
  if (used < sizeof(CallHeader) || used > records.size) {
    fail(Status::corrupt, "records of ", records.size, " bytes arrived as ", used);
  }
  for_records_of(records, own_record_, dimension, digit,
                 [&](MutableBytes record) { std::ranges::copy(message.take(used), record.begin()); });
  return records.all.subspan((own_record_ + (digit - dimension.digit) * dimension.chunks_per_digit) * records.size);
}

/// Finds the summands, which the next step or finish() adds. All ranks add in the order of the digits, and so get the
/// same bits.
void Piggyback::take_along(Step& step, Records records) {
  const RankDimension& dimension = step.dimension;
  const Range own = part_of(step, dimension.digit);
  const Bytes mine = merged_.merge ? merged_.own : records.all.subspan(own_record_ * records.size);
  if (merged_.merge) to_be_merged_.assign(dimension.size, mine.data());
  // A peer with another number of values makes another call, which the records show. Its summand stays this rank's.
  summands_.assign(dimension.size, sums_.subspan(own.offset - first_).data());
  for (const Link& link : step.links) {
    ByteReader message(link.incoming.first(link.receive.bytes()));
    const Bytes theirs = take_records(message, dimension, link.digit, records);
    if (message.remaining() == own.bytes) {
      summands_[link.digit] = message.take(own.bytes).data();
    } else if (is_same_but_rank(theirs, mine)) {
      fail(Status::corrupt, "a partial sum of ", own.bytes, " bytes arrived as ", message.remaining());
    }
  }
  if (merged_.merge) merged_.merge(to_be_merged_);
  sums_ = room_for_sums_.subspan(own.offset, own.bytes);
  first_ = own.offset;
}

// ---- The result -----------------------------------------------------------------------------------------------------

Task Piggyback::finish(Call& call, MutableBytes out, double scale) {
  const MutableBytes own = out.subspan(first_, sums_.size());
  are_sums_finite_ = kernels::sum(dtype_, summands_, 1, own, nullptr);
  if (scale != 1) kernels::rescale(dtype_, own, scale);
  return sums_.size() == out.size() ? Task() : abandoning(call, gather_sums(call, out));
}

bool Piggyback::is_finite(Bytes result) const noexcept {
  return sums_.size() == result.size() ? are_sums_finite_ : kernels::all_finite(dtype_, result);
}

Task Piggyback::gather_sums(Call& call, MutableBytes out) {
  const auto part = [&](const Step& step, std::size_t digit) {
    const Range range = part_of(step, digit);
    return out.subspan(range.offset, range.bytes);
  };
  for (Step& step : steps_) {
    if (!step.halves) continue;
    for (Link& link : step.links) {
      link.receive.receive(step.dimension.peers[link.digit],
                           piggyback_tag(call, Phase::all_gather, step.dimension, link.digit), part(step, link.digit));
    }
  }
  for (std::size_t i = steps_.size(); i-- > 0;) {
    Step& step = steps_[i];
    if (!step.halves) continue;
    const RankDimension& dimension = step.dimension;
    for (Link& link : step.links) {
      link.send.send(dimension.peers[link.digit], piggyback_tag(call, Phase::all_gather, dimension, dimension.digit),
                     part(step, dimension.digit), call.traffic);
    }
    call.at("all-gather", steps_.size() - 1 - i, steps_.size());
    for (Link& link : step.links) {
      const std::size_t bytes = co_await link.receive.done(call);
      const std::size_t expected = part(step, link.digit).size();
      if (bytes != expected) fail(Status::corrupt, "a sum of ", expected, " bytes arrived as ", bytes);
      call.traffic.received += bytes;
    }
  }
  for (Step& step : steps_) {
    for (Link& link : step.links) co_await link.send.done(call);
  }
}

}  // namespace gossamer
