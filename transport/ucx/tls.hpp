#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

/// What a value of UCX_TLS selects.
namespace gossamer::ucx {

/// True if ranks of one host may share memory.
bool includes_shared_memory(std::string_view tls);
/// True if a rank may read another's memory by the kernel (CMA).
bool includes_single_copy(std::string_view tls);
bool includes_tcp(std::string_view tls);
bool includes_rdma(std::string_view tls);
/// A value that selects what `tls` selects, but no RDMA.
std::string without_rdma(std::string_view tls);

/// The transports for RDMA that a value selects, by the rules of UCX 1.22. A value that leaves the datagrams out still
/// allows them for setting connections up, unless the value also leaves out ud:aux.
struct RdmaTransports {
  /// `has_mlx5`: false leaves out the transports that only Mellanox's newer adapters have.
  explicit RdmaTransports(std::string_view tls, bool has_mlx5 = true);

  /// A value of UCX_TLS that selects these transports and no others, in all versions of UCX.
  [[nodiscard]] std::string text() const;
  /// UCX opens queues for so many transports on a port.
  [[nodiscard]] std::size_t count() const noexcept;

  std::vector<std::string_view> for_data;   ///< "rc_verbs", "ud_verbs"
  std::vector<std::string_view> datagrams;  ///< set connections up; some may be for data, too
};

}  // namespace gossamer::ucx
