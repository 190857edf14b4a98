#include "lib/gossip/asynchronous/push_sum.hpp"

#include <algorithm>

#include "compress/kernels/kernels.hpp"

namespace gossamer {
namespace {

constexpr int kPasses = 4;              // over the senders in one pull, so that fast senders cannot hold a rank in it
constexpr double kLeastShare = 1e-200;  // of weight; a smaller share is not sent
// Under staleness=auto a neighbour that takes no messages gets no more than so many notices.
constexpr std::uint64_t kMostNotices = 16;

}  // namespace

AsynchronousPushSum::AsynchronousPushSum(const AsynchronousSetup& setup)
    : engine_(setup.engine),
      topology_(setup.topology),
      rank_(setup.engine.rank()),
      messages_(setup.models),
      credits_(setup.answers),
      staleness_(setup.gossip.staleness),
      keeps_pace_(setup.gossip.keeps_pace && topology_.period() == 1),
      dtype_(setup.shape.dtype),
      bytes_(setup.shape.bytes()) {
  for (const int sender : neighbours_of(topology_, rank_, &Neighbourhood::in))
    incoming_.emplace_back(setup.engine, sender, bytes_);
  for (const int receiver : neighbours_of(topology_, rank_, &Neighbourhood::out))
    outgoing_.emplace_back(setup.engine, receiver, bytes_);
}

std::size_t AsynchronousPushSum::memory_bytes() const noexcept {
  return (incoming_.size() + outgoing_.size()) * (sizeof(Header) + bytes_);
}

void AsynchronousPushSum::restore(const State& state) noexcept {
  state_ = state;
  ledger_ = {};
}

void AsynchronousPushSum::open() {
  for (Link& link : incoming_) receive(link);
}

Task AsynchronousPushSum::push(Call& call, Bytes model) {
  const Neighbourhood around = topology_.at(rank_, state_.pushes++);
  ++pushes_;
  // A negative weight could cancel an arriving share, and mix() divides by their sum. So a negative own edge weight
  // counts by its size, and all shares shrink to make room for it.
  const double whole = state_.weight / (1 - 2 * std::min(around.self_weight, 0.0));
  for (const Edge& edge : around.out) {
    if (call.engine.failed(edge.rank)) continue;
    Link& link = *std::ranges::find(outgoing_, edge.rank, &Link::rank);
    const Header header{std::min(edge.weight * whole, state_.weight), pushes_};
    if (link.flight.under_way() || link.credit.under_way() || !(header.share > kLeastShare)) {
      if (staleness_ || (keeps_pace_ && link.notices_in_a_row++ < kMostNotices)) co_await send_notice(call, link);
      continue;
    }
    // The transfers of the last message are over. If one went wrong, outcome() throws, or is empty where the neighbour
    // has failed.
    const std::optional<std::size_t> sent = co_await link.flight.outcome(call);
    const std::optional<std::size_t> taken = co_await link.credit.outcome(call);
    if (!sent || !taken) continue;
    std::memcpy(link.message.bytes().data(), &header, sizeof header);
    std::ranges::copy(model, link.message.bytes().begin() + sizeof header);
    link.flight.send(edge.rank, messages_.from_rank(Phase::push, rank_), link.message.bytes(), call.traffic);
    link.credit.receive(edge.rank, credits_.from_rank(Phase::push, edge.rank), {});
    link.notices_in_a_row = 0;
    state_.weight -= header.share;
    ledger_.gave(edge.rank, header.share);
  }
}

/// Tells an out-neighbour how many pushes this rank has made. The number of notices under way is bounded, as bounded
/// staleness lets this rank be only so far ahead of its neighbours and theirs.
Task AsynchronousPushSum::send_notice(Call& call, Link& link) {
  auto free = std::ranges::find_if(link.notices, [](const Notice& notice) { return !notice.flight.under_way(); });
  if (free == link.notices.end()) {
    link.notices.emplace_back(call.engine);
    free = std::prev(link.notices.end());
  }
  if (!(co_await free->flight.outcome(call)).has_value()) co_return;
  free->header.front().pushes = pushes_;
  free->flight.send(link.rank, messages_.from_rank(Phase::push, rank_), std::as_bytes(std::span(free->header)),
                    call.traffic);
}

Task AsynchronousPushSum::pull(Call& call, MutableBytes model, int& messages) {
  messages = 0;
  bool any = true;
  for (int pass = 0; pass < kPasses && any; ++pass) {
    any = false;
    for (Link& link : incoming_) {
      if (link.flight.under_way()) continue;
      co_await take(call, link, model, messages);
      any = true;
    }
  }
  for (Link& link : incoming_) {
    while (too_far_behind(link) && !call.engine.failed(link.rank)) {
      call.at("keeping pace,", link.pushes, pushes_);
      co_await take(call, link, model, messages);
    }
  }
}

bool AsynchronousPushSum::awaits_neighbours(bool is_impatient) noexcept {
  bool awaits = false;
  for (Link& link : incoming_) {
    const bool lags = keeps_pace_ && pushes_ > link.pushes + link.forgiven + 1 && !engine_.failed(link.rank);
    link.is_left_behind |= lags && is_impatient;
    awaits |= lags && !link.is_left_behind;
  }
  return awaits;
}

bool AsynchronousPushSum::has_messages() const noexcept {
  return std::ranges::any_of(incoming_,
                             [](const Link& link) { return !link.flight.under_way() && !link.flight.has_failed(); });
}

void AsynchronousPushSum::receive(Link& link) const {
  link.flight.receive(link.rank, messages_.from_rank(Phase::push, link.rank), link.message.bytes());
}

/// Waits for the next message of an in-neighbour, mixes it into the model and answers it. Does nothing if the neighbour
/// has failed.
Task AsynchronousPushSum::take(Call& call, Link& link, MutableBytes model, int& messages) {
  const std::optional<std::size_t> bytes = co_await link.flight.outcome(call);
  if (!bytes) co_return;
  call.traffic.received += *bytes;
  Header header;
  if (*bytes >= sizeof header) std::memcpy(&header, link.message.bytes().data(), sizeof header);
  const bool notice = *bytes == sizeof header && header.share == 0;
  if (!notice) {
    const bool whole = *bytes == sizeof header + bytes_;
    if (!whole || !(header.share > 0) || header.share > topology_.size()) {
      fail(Status::corrupt, "rank ", link.rank, " pushed ", *bytes, " bytes of weight ", header.share, " where ",
           sizeof header + bytes_, " bytes were expected");
    }
    mix(link, header.share, model);
    const std::optional<std::size_t> credited = co_await link.credit.outcome(call);
    if (credited && !call.engine.failed(link.rank)) {
      link.credit.send(link.rank, credits_.from_rank(Phase::push, rank_), {}, call.traffic);
    }
    ++messages;
  }
  link.pushes = header.pushes;
  if (std::exchange(link.is_left_behind, false)) link.forgiven = pushes_ - std::min(link.pushes, pushes_);
  receive(link);
}

/// The model becomes the mean, by weight, of itself and the model that has arrived.
void AsynchronousPushSum::mix(const Link& link, double share, MutableBytes model) {
  const double sum = state_.weight + share;
  kernels::rescale(dtype_, model, state_.weight / sum);
  kernels::add_scaled(dtype_, model, Bytes(link.message.bytes()).subspan(sizeof(Header)), share / sum);
  state_.weight = sum;
  ledger_.got(link.rank, share);
}

void AsynchronousPushSum::close() {
  incoming_.clear();
  outgoing_.clear();
}

}  // namespace gossamer
