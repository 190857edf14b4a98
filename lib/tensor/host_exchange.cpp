#include "lib/tensor/host_exchange.hpp"

#include "compress/kernels/kernels.hpp"

namespace gossamer {
namespace {

/// Uncompressed values may be cut anywhere. Other methods and codecs need the rows of a matrix.
Shares shares_to_mix(const Plan& plan, const GossipMethod& method) {
  if (!sends_plain_values(method)) return plan.shares();
  return {{plan.shape().dtype, {plan.shape().count()}}, plan.board()->group().sharing};
}

}  // namespace

HostExchange::HostExchange(Plan& plan, const GossipMethod& method, std::uint32_t fingerprint)
    : plan_(plan),
      board_(plan.board()),
      sum_(board_, shares_to_mix(plan, method)),
      exchange_(plan, method, fingerprint,
                {sum_.share(), plan.shares().codec(plan.codec_spec()), board_->group().between}),
      elements_(shares_to_mix(plan, method).range(board_->group().ranks.digit)),
      held_(elements_),
      share_(sum_.share().bytes()),
      before_(plan.host_mixing()->mixing_part() < 1 ? share_.size() : 0),
      records_(board_->group().ranks.size * sizeof(CallHeader)) {}

Task HostExchange::run(Call& call, const CallData& model, MixStep step) {
  std::optional<Culprit> culprit;
  for (bool any_holds = true; any_holds;) {
    co_await sum_.prepare(call, model.data);
    co_await agree(call, model, step, culprit, any_holds);
    if (any_holds) co_await hand_over_memory(call);
  }
  if (!culprit) {
    co_await sum_.reduce_scatter(call, model.data, share_.data(), true);
    if (plan_.exact()) call.traffic += sum_.traffic();
    if (!before_.empty()) before_ = share_;
  }
  std::exception_ptr error;
  try {
    co_await exchange_.run(call, share_.data(), culprit, step);
    if (!before_.empty()) take_part_of_mixed();
  } catch (const Error& failure) {
    if (!is_about_data(failure)) throw;
    error = std::current_exception();
  }
  if (culprit) std::rethrow_exception(error);  // the other ranks of the host know of the culprit
  try {
    co_await sum_.all_gather(call, share_.data(), model.data, error == nullptr);
  } catch (const Error&) {
    if (error) std::rethrow_exception(error);
    throw;
  }
}

/// The share becomes the mean over all ranks of the host: those that have mixed, and the others (see HostMixing).
void HostExchange::take_part_of_mixed() noexcept {
  const double mixing = plan_.host_mixing()->mixing_part();
  kernels::rescale(plan_.shape().dtype, share_, mixing);
  kernels::add_scaled(plan_.shape().dtype, share_, before_, 1 - mixing);
}

Task HostExchange::agree(Call& call, const CallData& model, MixStep step, std::optional<Culprit>& culprit,
                         bool& any_holds) {
  const Team& team = plan_.team();
  const Shape& shape = plan_.shape();
  CallHeader mine{
      .rank = team.rank,
      .kind = CallHeader::Kind::gossip,
      .refusal = static_cast<std::uint8_t>(model.refusal.status()),
      .is_finite = exchange_.takes_nonfinite() || kernels::all_finite(shape.dtype, {model.data, shape.bytes()}),
      .argument = held_ != elements_ ? 1 : 0,
      .step = static_cast<std::uint32_t>(plan_.progress().rounds)};
  mine.flushes = step.flushes;
  std::memcpy(records_.data() + board_->group().ranks.digit * sizeof mine, &mine, sizeof mine);
  co_await board_->gather(call, records_);
  ByteReader reader(records_);
  any_holds = false;
  for (std::size_t place = 0; place < board_->group().ranks.size; ++place) {
    auto other = reader.get<CallHeader>();
    any_holds |= std::exchange(other.argument, mine.argument) != 0;
    expect_same_call(call.name(), other, mine);
    if (culprit) continue;
    if (other.refusal != 0) {
      culprit = {other.rank, static_cast<Status>(other.refusal)};
    } else if (!other.is_finite) {
      culprit = {other.rank, Status::numeric};
    }
  }
}

// ---- The memory of a state whose shares were cut otherwise ----------------------------------------------------------

GossipState HostExchange::state() {
  GossipState state;
  state.add(mixer()->state(), elements_);
  for (Memory& each : state.memory) {
    if (each.kind != Memory::Kind::elements || held_ == elements_) continue;
    std::vector<float>& held = held_memory_[each.name];
    held.resize(held_.count);
    each.bytes = std::as_writable_bytes(std::span(held));
    each.elements = held_;
  }
  return state;
}

void HostExchange::hold(ElementRange elements) {
  held_ = elements;
  held_memory_.clear();
}

/// One rank of the host has the value of each element, and the others add zeros.
Task HostExchange::hand_over_memory(Call& call) {
  const GossipState before = state();
  GossipState after;
  after.add(mixer()->state(), elements_);
  const Shape floats{DType::float32, {plan_.shape().count()}};
  MemorySum sum(board_, Shares(floats, board_->group().sharing));
  std::vector<std::byte> all;
  for (std::size_t i = 0; i < before.memory.size(); ++i) {
    if (before.memory[i].kind != Memory::Kind::elements) continue;
    all.assign(floats.bytes(), std::byte{0});
    std::ranges::copy(before.memory[i].bytes, all.data() + held_.offset * sizeof(float));
    co_await sum.prepare(call, all.data());
    co_await board_->gather(call, records_);
    co_await sum.all_reduce(call, all.data(), 1, false);
    const MutableBytes own = after.memory[i].bytes;
    std::copy_n(all.data() + elements_.offset * sizeof(float), own.size(), own.begin());
  }
  hold(elements_);
}

std::size_t HostExchange::memory_bytes() const noexcept {
  return exchange_.memory_bytes() + share_.size() + before_.size();
}

}  // namespace gossamer
