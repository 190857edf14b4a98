#include "lib/plan/levels/local_level.hpp"

#include "lib/plan/levels/gpu_sum.hpp"
#include "lib/plan/levels/memory_sum.hpp"

namespace gossamer {
namespace {

std::unique_ptr<GroupSum> make_group_sum(const Team& team, const std::shared_ptr<HostBoard>& board,
                                         const Shares& shares) {
  if (team.sums_by_nccl()) return std::make_unique<GpuSum>(*team.gpus, shares.whole());
  return std::make_unique<MemorySum>(board, shares);
}

std::unique_ptr<Summation> make_host_data_sum(const Team& team, const Shape& shape) {
  if (!team.sums_by_nccl()) return nullptr;
  const SumParts parts{{team, team.dimensions}, nullptr, shape};
  SumFacts facts = parts.facts();
  facts.record_bytes = most_record_bytes(team.size);
  return make_summation(choose_algorithm(facts).algorithm, parts);
}

}  // namespace

LocalLevel::LocalLevel(const Team& team, Call& call, std::shared_ptr<HostBoard> board, const Shares& shares)
    : team_(team),
      call_(call),
      board_(std::move(board)),
      between_(team.sums_by_nccl() ? std::vector(team.dimensions.begin() + 1, team.dimensions.end())
                                   : board_->group().between),
      sum_(make_group_sum(team, board_, shares)),
      host_data_sum_(make_host_data_sum(team, shares.whole())),
      headers_(team, board_,
               {.shown_bytes = host_data_sum_ ? host_data_sum_->shown_bytes() : 0, .dtype = shares.whole().dtype}),
      bytes_(shares.whole().bytes()) {}

void LocalLevel::stack_on(NetworkLevel& network) {
  network_ = &network;
  const std::size_t bytes = share_shape().bytes();
  if (gpu() == nullptr) {
    if (!network.exact()) on_host_.resize(bytes);
    return;
  }
  on_gpu_.emplace(std::max<std::size_t>(bytes, 1), *gpu());
  const bool stays = network.prepare_device(*gpu()) && !network.may_bypass_codec();
  view_.reserve(stays ? 0 : bytes, *gpu());
}

Task LocalLevel::reduce_scatter(std::byte* data, Op op) {
  if (on_gpu_) {
    values_ = on_gpu_->data();
  } else {
    values_ = network_->exact() ? data + sum_->offset() * size_of(share_shape().dtype) : on_host_.data();
  }
  return sum_->reduce_scatter(call_, data, values_, is_mean(op) && network_->exact());
}

void LocalLevel::open_share(SumRequest& share) {
  share.data = values_;
  if (!on_gpu_) return;
  const auto stays = [&](const DeviceAllocation& place) {
    share.device = network_->look_on_device(values_, place);
    return share.device.has_value();
  };
  try {
    share.data = view_.open(values_, share_shape().bytes(), stays, HostView::Order::by_stream);
  } catch (const Error& failure) {
    share.refusal = DataRefusal(failure);
    share.data = view_.blank(share_shape().bytes());
  }
}

void LocalLevel::close_share() {
  if (on_gpu_) view_.write_back();
}

void LocalLevel::reserve_upload() {
  if (!uploaded_) uploaded_.emplace(bytes_, *gpu());
}

std::byte* LocalLevel::upload(const std::byte* data) {
  reserve_upload();
  view_.stream().copy(uploaded_->data(), data, bytes_);
  view_.stream().synchronise();
  return uploaded_->data();
}

void LocalLevel::download(std::byte* data) {
  view_.stream().copy(data, uploaded_->data(), bytes_);
  view_.stream().synchronise();
}

Task LocalLevel::sum_host_data(std::byte* data, CallHeader header, TensorState& state) {
  co_await headers_.run(call_, header, {}, {data, host_data_sum_->shown_bytes()});
  state.mark_told(headers_.any_resets_codec());
  host_data_sum_->take_shown(headers_.shown());
  co_await host_data_sum_->run(call_, data, is_mean(header.op) ? 1.0 / team_.size : 1.0, {});
}

std::string LocalLevel::describe() const {
  const std::string copies = view_.describe();
  return sentence("this rank's share has ", share().count, " elements from number ", share().offset, " on",
                  copies.empty() ? "" : ", ", copies);
}

std::size_t LocalLevel::memory_bytes() const noexcept {
  return (board_ ? board_->memory_bytes() : host_data_sum_->memory_bytes()) + view_.memory_bytes() + on_host_.size();
}

}  // namespace gossamer
