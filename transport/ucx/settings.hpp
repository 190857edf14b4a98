#pragma once

#include <string>

#include "transport/transport.hpp"
#include "transport/ucx/library.hpp"

namespace gossamer::ucx {

/// What an endpoint is for: see transport/rdma.hpp.
enum class Purpose { memory_and_tcp, rdma, probe };

/// The settings of UCX for an endpoint. The user's UCX_* variables and ucx.conf override the defaults, and keys of the
/// transport's spec override both.
struct Settings {
  Purpose purpose;
  std::string tls;          ///< the value of UCX_TLS in use
  std::string devices;      ///< the value of UCX_NET_DEVICES in use; empty: UCX's choice
  std::string suggestions;  ///< "KEY=value KEY=value": what the library has chosen besides
  bool shared_memory;       ///< `tls` includes transports by memory that ranks of a host share
  bool registers_buffers;   ///< UCX may register the buffers of transfers
  ucp_config_t* config;     ///< the caller releases it
};

/// Reads UCX's configuration and applies the settings to it, without changing this process's environment. Throws
/// `argument` when UCX refuses a value, when `context.interface` is no device of this machine, or when shared
/// memory is asked for though ranks must go on when one fails; `system` when UCX cannot read its configuration.
Settings make_settings(const Options& options, const EndpointContext& context);
/// The same for the endpoints of open_rdma() and RdmaOffer::open_probes().
Settings make_rdma_settings(const EndpointContext& context);
Settings make_probe_settings(const std::string& port, const std::string& tls);

/// "UCX: <what>: <UCX's word for status>".
std::string status_sentence(std::string_view what, ucs_status_t status);

}  // namespace gossamer::ucx
