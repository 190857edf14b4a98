#pragma once

#include <string>
#include <vector>

#include "base/function_ref.hpp"
#include "transport/transport.hpp"
#include "transport/ucx/library.hpp"

namespace gossamer::ucx {

/// Finds out whose link has failed when a connection over RDMA is lost. The control connections cannot tell, since they
/// use another network. The check sends an empty message to each witness, whose adapter acknowledges the message
/// whatever the witness is doing.
class LinkCheck {
 public:
  explicit LinkCheck(const RdmaPlan& plan);

  /// Does nothing while a check is under way. `connection_to(witness)` is null if that connection has failed.
  void begin(FunctionRef<ucp_ep_h(int)> connection_to) noexcept;
  /// `down` if a port has lost its link, or if there are several witnesses and none has answered the last check.
  [[nodiscard]] OwnLink link() const noexcept;
  void forget(int peer) noexcept;
  /// Before the worker is destroyed.
  void end() noexcept;

 private:
  struct Witness {
    int rank;
    ucs_status_ptr_t answer = nullptr;  // a request, or how the check has ended at once

    [[nodiscard]] ucs_status_t status() const noexcept;
    void drop_answer() noexcept;
  };

  [[nodiscard]] bool is_any_port_down() const noexcept;

  std::vector<std::string> ports_;
  std::vector<Witness> witnesses_;
  bool is_port_down_ = false;
};

}  // namespace gossamer::ucx
