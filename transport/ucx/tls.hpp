#pragma once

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
/// False if the value leaves RDMA out, or the datagrams by which UCX sets RDMA connections up.
bool includes_datagrams(std::string_view tls);
/// Values that select a part of what `tls` selects.
std::string without_rdma(std::string_view tls);
std::string only_rdma(std::string_view tls);

/// The parts between separators, without the empty ones.
std::vector<std::string_view> split(std::string_view text, char separator);

}  // namespace gossamer::ucx
