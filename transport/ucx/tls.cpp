#include "transport/ucx/tls.hpp"

#include <algorithm>
#include <initializer_list>

namespace gossamer::ucx {
namespace {

/// The names in a UCX_TLS value. A leading '^' (`negated`) selects all transports but these.
struct Listed {
  explicit Listed(std::string_view tls)
      : negated(tls.starts_with('^')), names(split(tls.substr(negated ? 1 : 0), ',')) {}
  [[nodiscard]] bool any_of(std::initializer_list<std::string_view> wanted) const {
    return std::ranges::find_first_of(names, wanted) != names.end();
  }

  bool negated;
  std::vector<std::string_view> names;
};

bool is_rdma(std::string_view name) {
  if (name.starts_with('\\')) name.remove_prefix(1);                       // marks a name as no alias
  const std::string_view kind = name.substr(0, name.find_first_of("_:"));  // rc_mlx5, ud:aux
  return kind == "ib" || kind == "rc" || kind == "ud" || kind == "dc" || kind == "srd" || kind == "gga";
}

}  // namespace

bool includes_shared_memory(std::string_view tls) {
  const Listed listed(tls);
  if (!listed.negated) return listed.any_of({"all", "sm", "shm", "mm", "posix", "sysv", "xpmem"});
  return !listed.any_of({"all", "sm", "shm", "mm"}) && !(listed.any_of({"posix"}) && listed.any_of({"sysv"}));
}

bool includes_single_copy(std::string_view tls) {
  const Listed listed(tls);
  return listed.negated != listed.any_of({"all", "sm", "shm", "cma"});
}

bool includes_tcp(std::string_view tls) {
  const Listed listed(tls);
  return listed.negated != listed.any_of({"all", "tcp"});
}

bool includes_rdma(std::string_view tls) {
  const Listed listed(tls);
  if (listed.negated) return !listed.any_of({"all", "ib"});
  return listed.any_of({"all"}) || std::ranges::any_of(listed.names, is_rdma);
}

bool includes_datagrams(std::string_view tls) {
  const Listed listed(tls);
  return includes_rdma(tls) && !(listed.negated && listed.any_of({"ud"}));
}

std::string without_rdma(std::string_view tls) {
  const Listed listed(tls);
  if (!includes_rdma(tls)) return std::string(tls);
  if (listed.negated) return std::string(tls) + ",ib";
  if (listed.any_of({"all"})) return "^ib";
  std::string rest = "self";
  for (const std::string_view name : listed.names) {
    if (name != "self" && !is_rdma(name)) rest.append(",").append(name);
  }
  return rest;
}

std::string only_rdma(std::string_view tls) {
  const Listed listed(tls);
  if (listed.negated) return std::string(tls) + ",self,sm,tcp";
  if (listed.any_of({"all"})) return "ib";
  std::string kept;
  for (const std::string_view name : listed.names) {
    if (is_rdma(name)) kept.append(kept.empty() ? "" : ",").append(name);
  }
  // Unlike the alias rc, these names do not bring the datagrams by which UCX sets a connection up.
  return listed.any_of({"rc_verbs", "rc_mlx5"}) ? kept + ",ud:aux" : kept;
}

std::vector<std::string_view> split(std::string_view text, char separator) {
  std::vector<std::string_view> parts;
  for (std::size_t start = 0; start <= text.size();) {
    const std::size_t end = std::min(text.find(separator, start), text.size());
    if (end > start) parts.push_back(text.substr(start, end - start));
    start = end + 1;
  }
  return parts;
}

}  // namespace gossamer::ucx
