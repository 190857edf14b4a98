#include "transport/ucx/tls.hpp"

#include <algorithm>
#include <array>
#include <initializer_list>

#include "base/sentence.hpp"
#include "base/text.hpp"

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

struct RdmaTransport {
  std::string_view name;
  std::array<std::string_view, 3> aliases;
  std::array<std::string_view, 4> helped;  ///< of datagrams: the aliases that bring them along for the set-up

  [[nodiscard]] bool is_named(const Listed& listed, std::string_view suffix = "") const {
    return std::ranges::any_of(listed.names, [&](std::string_view each) {
      if (!each.ends_with(suffix)) return false;
      each.remove_suffix(suffix.size());
      return each.substr(each.starts_with('\\') ? 1 : 0) == name || std::ranges::count(aliases, each) > 0;
    });
  }
  [[nodiscard]] bool is_brought_along(const Listed& listed) const {
    return std::ranges::find_first_of(listed.names, helped) != listed.names.end();
  }
};

/// UCX's other transports for RDMA carry no messages (gga_mlx5), or cannot wake a rank (srd).
constexpr std::array kRdmaTransports = {
    RdmaTransport{"rc_verbs", {"ib", "rc", "rc_v"}, {}},
    RdmaTransport{"rc_mlx5", {"ib", "rc", "rc_x"}, {}},
    RdmaTransport{"dc_mlx5", {"ib", "dc", "dc_x"}, {}},
    RdmaTransport{"ud_verbs", {"ib", "ud", "ud_v"}, {"rc", "rc_v"}},
    RdmaTransport{"ud_mlx5", {"ib", "ud", "ud_x"}, {"rc", "rc_x", "dc", "dc_x"}},
};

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

std::string without_rdma(std::string_view tls) {
  const Listed listed(tls);
  if (!includes_rdma(tls)) return std::string(tls);
  if (listed.negated) {
    std::vector<std::string_view> names = listed.names;
    std::erase_if(names, [](std::string_view name) { return name.ends_with(":aux"); });  // UCX 1.13 would warn
    names.emplace_back("ib");
    return "^" + join(names, ",");
  }
  if (listed.any_of({"all"})) return "^ib";
  std::string rest = "self";
  for (const std::string_view name : listed.names) {
    if (name != "self" && !is_rdma(name)) rest.append(",").append(name);
  }
  return rest;
}

RdmaTransports::RdmaTransports(std::string_view tls, bool has_mlx5) {
  const Listed listed(tls);
  // Unlike the aliases, these names do not bring the datagrams along, without which they are of no use.
  const bool lacks_set_up = listed.any_of({"rc_verbs", "rc_mlx5", "dc_mlx5", "\\rc_verbs", "\\rc_mlx5", "\\dc_mlx5"});
  for (const RdmaTransport& each : kRdmaTransports) {
    if (!has_mlx5 && each.name.ends_with("mlx5")) continue;
    const bool is_named = listed.any_of({"all"}) || each.is_named(listed);
    if (is_named != listed.negated) for_data.push_back(each.name);
    const bool is_named_as_helper = each.is_named(listed, ":aux");
    const bool may_help = listed.negated
                              ? !(is_named && is_named_as_helper)
                              : is_named || is_named_as_helper || each.is_brought_along(listed) || lacks_set_up;
    if (each.name.starts_with("ud") && may_help) datagrams.push_back(each.name);
  }
}

std::string RdmaTransports::text() const {
  std::string tls = join(for_data, ",");
  for (const std::string_view name : datagrams) {
    if (!tls.empty() && std::ranges::count(for_data, name) == 0) tls.append(",").append(name).append(":aux");
  }
  return tls;
}

std::size_t RdmaTransports::count() const noexcept {
  const auto is_reliable = [](std::string_view name) { return !name.starts_with("ud"); };
  return static_cast<std::size_t>(std::ranges::count_if(for_data, is_reliable)) + datagrams.size();
}

}  // namespace gossamer::ucx
