#include "transport/ucx/link_check.hpp"

#include <algorithm>
#include <exception>

#include "transport/ucx/devices.hpp"

namespace gossamer::ucx {
namespace {

/// No rank receives this tag. The messages are thrown away when the witness closes its endpoint.
constexpr ucp_tag_t kCheckTag = 0xFFFFFFFE'00000000;

/// A send is complete when it has left this rank, and a flush when it has been acknowledged.
ucs_status_ptr_t send_and_flush(ucp_ep_h connection) noexcept {
  if (connection == nullptr) return UCS_STATUS_PTR(UCS_ERR_NOT_CONNECTED);
  const ucp_request_param_t plain{};
  void* const send = api().ucp_tag_send_nbx(connection, nullptr, 0, kCheckTag, &plain);
  if (UCS_PTR_IS_ERR(send)) return send;
  if (UCS_PTR_IS_PTR(send)) api().ucp_request_free(send);
  return api().ucp_ep_flush_nbx(connection, &plain);
}

}  // namespace

ucs_status_t LinkCheck::Witness::status() const noexcept {
  return UCS_PTR_IS_PTR(answer) ? api().ucp_request_check_status(answer) : UCS_PTR_STATUS(answer);
}

void LinkCheck::Witness::drop_answer() noexcept {
  if (UCS_PTR_IS_PTR(answer)) api().ucp_request_free(answer);
  answer = nullptr;
}

LinkCheck::LinkCheck(const RdmaPlan& plan) : ports_(plan.ports) {
  for (const int rank : plan.witnesses) witnesses_.push_back({rank});
}

bool LinkCheck::is_any_port_down() const noexcept {
  try {
    return std::ranges::any_of(rdma_ports(), [this](const RdmaPort& port) {
      return !port.is_active() && std::ranges::find(ports_, port.name) != ports_.end();
    });
  } catch (const std::exception&) {  // out of memory
    return false;
  }
}

void LinkCheck::begin(FunctionRef<ucp_ep_h(int)> connection_to) noexcept {
  is_port_down_ = is_any_port_down();
  if (link() == OwnLink::in_doubt) return;
  for (Witness& witness : witnesses_) {
    witness.drop_answer();
    witness.answer = send_and_flush(connection_to(witness.rank));
  }
}

OwnLink LinkCheck::link() const noexcept {
  if (is_port_down_) return OwnLink::down;
  const auto any_is = [this](ucs_status_t status) {
    return std::ranges::find(witnesses_, status, &Witness::status) != witnesses_.end();
  };
  if (witnesses_.size() < 2 || any_is(UCS_OK)) return OwnLink::up;
  return any_is(UCS_INPROGRESS) ? OwnLink::in_doubt : OwnLink::down;
}

void LinkCheck::forget(int peer) noexcept {
  const auto witness = std::ranges::find(witnesses_, peer, &Witness::rank);
  if (witness == witnesses_.end()) return;
  witness->drop_answer();
  witnesses_.erase(witness);
}

void LinkCheck::end() noexcept {
  for (Witness& witness : witnesses_) witness.drop_answer();
}

}  // namespace gossamer::ucx
