#include <array>

#include "transport/transport.hpp"

namespace gossamer {

// NOLINTBEGIN(readability-redundant-declaration): some of the definitions are in the same unit
TransportEntry auto_transport_entry() noexcept;
TransportEntry inproc_entry() noexcept;
TransportEntry mpi_entry() noexcept;
TransportEntry tcp_entry() noexcept;
TransportEntry ucx_entry() noexcept;
// NOLINTEND(readability-redundant-declaration)

namespace {

const std::array kTransports = {
    inproc_entry(), ucx_entry(), tcp_entry(), auto_transport_entry(), mpi_entry(),
};

}  // namespace

std::span<const TransportEntry> transports() noexcept {
  return kTransports;
}

const TransportEntry& find_transport(std::string_view name) {
  std::vector<std::string_view> known;
  for (const TransportEntry& entry : kTransports) {
    if (entry.name == name) return entry;
    known.push_back(entry.name);
  }
  refuse_unknown("transport", name, known);
}

}  // namespace gossamer
