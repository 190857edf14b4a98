#include "transport/ucx/settings.hpp"

#include <algorithm>
#include <array>
#include <cstdlib>

#include "base/text.hpp"
#include "transport/rdma.hpp"
#include "transport/ucx/cache_guard.hpp"
#include "transport/ucx/devices.hpp"
#include "transport/ucx/own_settings.hpp"
#include "transport/ucx/tls.hpp"

namespace gossamer::ucx {
namespace {

/// A setting of UCX for which measurements (docs/contributing/transports.md) found a better default than UCX's own.
struct Setting {
  const char* key;
  const char* value;
  std::array<const char*, 2> defaults;        ///< UCX's own, of all versions: any other value is the user's
  std::array<const char*, 3> variables = {};  ///< that set the same, without UCX_; none: only `key`
};

/// Receives are posted ahead, so that a rendezvous would only cost a round trip per message.
constexpr Setting kNoRendezvous = {"RNDV_THRESH", "inf", {"auto", "intra:auto,inter:auto"}};
/// UCX 1.13 ends the process when a TCP peer fails during a message of several fragments that is sent without copying.
/// Copying costs nothing measurable.
constexpr Setting kNoZeroCopy = {"ZCOPY_THRESH", "inf", {"auto"}};

/// Where UCX can copy from one process to another directly, a rendezvous pays from a dozen pages on.
constexpr Setting kSingleCopyThreshold = {"RNDV_THRESH", "48k", {"auto", "intra:auto,inter:auto"}};

/// A rank's shared-memory FIFO holds segment x slots bytes in turn: 1 MiB, which stays in a core's L2 and needs a
/// quarter of the hand-overs of UCX's 8 KiB x 64. Segments of 64 KiB overflow a 16-bit length in UCX 1.13.
/// Segments are reserved by the 48, not by UCX's 512, which would take 16 MiB of /dev/shm for each rank.
constexpr std::array kSharedMemory = {
    Setting{"MM_SEG_SIZE", "32k", {"8256"}, {"SYSV_SEG_SIZE", "POSIX_SEG_SIZE", "MM_SEG_SIZE"}},
    Setting{"MM_FIFO_SIZE", "32", {"64", "256"}, {"SYSV_FIFO_SIZE", "POSIX_FIFO_SIZE", "MM_FIFO_SIZE"}},
    Setting{"MM_RX_BUFS_GROW", "48", {"512"}, {"SYSV_RX_BUFS_GROW", "POSIX_RX_BUFS_GROW", "MM_RX_BUFS_GROW"}},
};

constexpr std::array kTcp = {
    /// Messages over TCP are copied into segments, and the operating system is called for each. With UCX's 8 KiB a
    /// message of 8 KiB takes two calls, because it has a header.
    Setting{"TCP_TX_SEG_SIZE", "64k", {"8K", "64K"}, {"TCP_TX_SEG_SIZE", "TCP_RX_SEG_SIZE"}},
    /// Else UCX waits for each connection: for two minutes where a network swallows packets.
    Setting{"TCP_CONN_NB", "y", {"n"}},
    /// When a peer fails, UCX 1.13 closes all connections to it, and ends the process if one more event of these is
    /// among those that it has fetched together.
    Setting{"TCP_MAX_POLL", "1", {"16"}},
};
constexpr Setting kBridges = {"TCP_BRIDGE_ENABLE", "y", {"n"}};

constexpr std::array kRdma = {
    /// UCX's own queues pin 75 MB for a port. They are made for hundreds of peers, and a rank has few neighbours.
    Setting{"IB_RX_QUEUE_LEN", "256", {"4095", "4096"}},
    Setting{"IB_TX_BUFS_GROW", "64", {"1024"}},
    Setting{"IB_RX_BUFS_GROW", "128", {"0"}},
    /// Soft-RoCE takes UCX's 7 for "without end", and would never report a lost link.
    Setting{"RC_RETRY_COUNT", "6", {"7"}},
    /// UCX's keepalive needs answers from the peer's software, and so takes a rank that is stopped for dead. The
    /// control connections notice deaths, the adapter notices a lost link, and `timeout` alone decides about a rank
    /// that stalls.
    Setting{"KEEPALIVE_INTERVAL", "inf", {"20000000.00us", "60000000.00us"}},
};
/// UCX 1.22 looks for the routes of all ports at the device of the first port that it has asked about. The probe finds
/// out more.
constexpr Setting kAnyRoute = {"IB_ROCE_REACHABILITY_MODE", "all", {"route"}};
/// Without lanes for reading and writing the peer's memory, a rendezvous sends copies, and registers no buffer.
constexpr Setting kNoRemoteAccess = {"MAX_RNDV_RAILS", "0", {"2"}};

/// The names of the variables that set a setting, without UCX_. A setting of RDMA also has a variable for each of the
/// transports that inherit it.
std::vector<std::string> variables_of(const Setting& setting) {
  std::vector<std::string> names;
  for (const char* const name : setting.variables) {
    if (name != nullptr) names.emplace_back(name);
  }
  if (!names.empty()) return names;
  const std::string_view key = setting.key;
  names.emplace_back(key);
  for (const std::string_view heir : {"RC", "RC_VERBS", "RC_MLX5", "DC_MLX5", "UD", "UD_VERBS", "UD_MLX5"}) {
    if (key.starts_with("IB_") || key.starts_with(heir.starts_with("UD") ? "UD_" : "RC_")) {
      names.push_back(sentence(heir, key.substr(2)));
    }
  }
  return names;
}

/// UCX's settings for one endpoint: its own, changed by what the caller asks for and by what the library suggests.
class Configuration {
 public:
  Configuration() {
    const ucs_status_t status = api().ucp_config_read(nullptr, nullptr, &config_);
    if (status != UCS_OK) fail(Status::system, status_sentence("reading the configuration", status));
  }
  ~Configuration() {
    if (config_ != nullptr) api().ucp_config_release(config_);
  }
  Configuration(Configuration&&) = delete;

  [[nodiscard]] std::string own(std::string_view name) const { return std::string(own_.value(name)); }
  /// Empty unless the user has chosen a value.
  [[nodiscard]] std::string chosen(const Setting& setting) const {
    return own_.chosen(setting.key, setting.defaults[0]);
  }
  /// "KEY=value KEY=value": those that UCX has taken.
  [[nodiscard]] const std::string& suggestions() const noexcept { return suggestions_; }
  ucp_config_t* release() noexcept { return std::exchange(config_, nullptr); }

  /// Throws `argument` if UCX refuses.
  void set(const char* key, const std::string& value) {
    const ucs_status_t status = api().ucp_config_modify(config_, key, value.c_str());
    if (status != UCS_OK) {
      fail(Status::argument, status_sentence(sentence("setting ", key, " to '", value, "'"), status));
    }
  }
  /// Does nothing if the user has chosen a value, or if this version of UCX has no such setting.
  void suggest(const Setting& setting) {
    if (!chosen_by_user(setting)) insist(setting);
  }
  /// The same, whatever the user has chosen.
  void insist(const Setting& setting) {
    if (!suggest(setting.key, setting.value)) return;
    suggestions_ += sentence(suggestions_.empty() ? "" : " ", setting.key, "=", setting.value);
  }
  /// False if UCX refuses.
  bool suggest(std::string_view key, const std::string& value) {
    // Up to UCX 1.16 ucp_config_modify() takes the settings of TCP without the prefix that their variables have.
    constexpr std::string_view kNamePrefix = "TCP_";
    if (key.starts_with(kNamePrefix) && !is_at_least(1, 17)) key.remove_prefix(kNamePrefix.size());
    return api().ucp_config_modify(config_, std::string(key).c_str(), value.c_str()) == UCS_OK;
  }
  [[nodiscard]] bool chosen_by_user(const Setting& setting) const {
    const auto is_chosen = [&](const std::string& name) {
      if (std::getenv(sentence("UCX_", name).c_str()) != nullptr) return true;
      const std::string value = own(name);
      const auto is_value = [&](const char* each) { return each != nullptr && value == each; };
      return !value.empty() && std::ranges::none_of(setting.defaults, is_value);
    };
    return std::ranges::any_of(variables_of(setting), is_chosen);
  }

 private:
  ucp_config_t* config_ = nullptr;
  OwnSettings own_;
  std::string suggestions_;
};

constexpr Setting kTls = {"TLS", "", {"all"}};
constexpr Setting kDevices = {"NET_DEVICES", "", {"all"}};

/// The value of UCX_TLS: the user's, or one chosen as follows.
/// - Without shared memory if ranks must go on when one fails, or cannot open each other's memory.
/// - Between hosts, by the names to leave out: UCX then warns of nothing that this machine lacks.
/// - On one host, by the names to use: UCX would poll any network transport by a system call at each progress().
/// - Never with System V memory, whose segments UCX opens to the user's whole group.
std::string wanted_tls(const Options& options, const EndpointContext& context, Configuration& configuration) {
  if (options.given("tls") && options.text("tls") != "auto") {
    std::string tls = options.text("tls");
    std::ranges::replace(tls, '+', ',');
    return tls;
  }
  if (!options.given("tls") && configuration.chosen_by_user(kTls)) return configuration.own("TLS");
  // Of names that this machine's UCX does not know.
  configuration.suggest("WARN_INVALID_CONFIG", "n");
  const bool cma = options.flag("cma");
  const bool by_memory = !context.survives && context.shares_memory && context.any_same_host;
  return !by_memory               ? (context.any_other_host ? "^sm" : "self,tcp")
         : context.any_other_host ? (cma ? "^sysv" : "^sysv,cma")
                                  : (cma ? "self,posix,cma" : "self,posix");
}

/// The value of UCX_NET_DEVICES: the caller's interface, the user's, or the devices by which ranks have met. Never an
/// RDMA port. Empty: UCX's choice.
std::string choose_devices(const EndpointContext& context, Configuration& configuration) {
  if (!context.interface.empty()) expect_devices(context.interface);
  std::string devices = context.interface.empty() ? devices_for_tcp(configuration.chosen(kDevices))
                                                  : without_rdma_ports(context.interface);
  if (devices.empty()) {
    std::vector<std::string> names = context.devices;
    // UCX 1.20 takes what stands for a host in the address of a loopback device for an IP address, and might connect to
    // whoever has it.
    if (is_at_least(1, 20) && !is_at_least(1, 21)) {
      std::erase(names, "lo");
      if (names.empty()) names = running_devices();
    }
    devices = join(names, ",");
  }
  configuration.set("NET_DEVICES", devices.empty() ? "all" : devices);
  for (const std::string_view device : split(devices, ',')) {
    if (is_bridge(std::string(device))) configuration.suggest(kBridges);
  }
  return devices;
}

/// When a connection over a network ends during a rendezvous, UCX 1.16 to 1.21 remove the buffer from their cache of
/// registrations. They crash if they have no such cache.
bool rendezvous_may_crash(const Configuration& configuration) {
  if (!is_at_least(1, 16) || is_at_least(1, 22)) return false;
  return configuration.own("RCACHE_ENABLE") == "n" || !has_memory_events();
}

void suggest_defaults(const Settings& settings, const EndpointContext& context, Configuration& configuration) {
  const bool uses_network = context.any_other_host || !settings.shared_memory;
  const bool single_copy = includes_single_copy(settings.tls);
  if (!single_copy) configuration.suggest(kNoZeroCopy);
  if (uses_network && rendezvous_may_crash(configuration)) {
    configuration.insist(kNoRendezvous);
  } else {
    configuration.suggest(single_copy ? kSingleCopyThreshold : kNoRendezvous);
  }
  if (includes_tcp(settings.tls)) {
    for (const Setting& setting : kTcp) configuration.suggest(setting);
  }
  if (!settings.shared_memory) return;
  for (const Setting& setting : kSharedMemory) configuration.suggest(setting);
}

/// UCX must not give up on a rank that stalls before `timeout` does, but must report a lost link well before.
void suggest_patience(const EndpointContext& context, Configuration& configuration) {
  const auto milliseconds = [](double seconds) { return sentence(static_cast<std::int64_t>(1000 * seconds), "ms"); };
  // The peer's software acknowledges datagrams.
  const std::string datagrams = milliseconds(2 * std::min(context.call_timeout_seconds, 1e6));
  configuration.suggest({"UD_TIMEOUT", datagrams.c_str(), {"30000000.00us", "300000000.00us"}});
  // The adapter tries a packet seven times. A rank that is cut off waits that long twice: see LinkCheck.
  const std::string packets = milliseconds(std::clamp(context.timeout_seconds / 32, 0.1, 1.0));
  configuration.suggest({"RC_TIMEOUT", packets.c_str(), {"1000000.00us"}});
}

Settings finished(Settings settings, Configuration& configuration) {
  settings.suggestions = configuration.suggestions();
  settings.config = configuration.release();
  return settings;
}

}  // namespace

std::string status_sentence(std::string_view what, ucs_status_t status) {
  return sentence("UCX: ", what, ": ", api().ucs_status_string(status));
}

Settings make_settings(const Options& options, const EndpointContext& context) {
  Configuration configuration;
  Settings settings{};
  settings.tls = wanted_tls(options, context, configuration);
  if (!rdma_ports().empty()) settings.tls = without_rdma(settings.tls);
  configuration.set("TLS", settings.tls);
  settings.shared_memory = includes_shared_memory(settings.tls);
  settings.registers_buffers = includes_single_copy(settings.tls);  // for knem and xpmem
  // All senders on a host write into one queue of the receiver. A sender that dies after reserving a place in the
  // queue, but before filling it, leaves a gap at which the receiver waits for ever, though others go on sending.
  if (context.survives && settings.shared_memory) {
    fail(Status::argument, "transport ucx: shared memory (UCX_TLS=", settings.tls,
         ") does not go on when a rank dies, as on_failure=continue asks; leave tls to the library, or take "
         "tls=self+tcp");
  }
  settings.devices = choose_devices(context, configuration);
  suggest_defaults(settings, context, configuration);
  return finished(std::move(settings), configuration);
}

Settings make_rdma_settings(const EndpointContext& context) {
  Configuration configuration;
  Settings settings{};
  settings.purpose = Purpose::rdma;
  settings.tls = RdmaTransports(context.rdma.tls).text();
  settings.devices = join(context.rdma.ports, ",");
  settings.registers_buffers = !context.rdma.copies;
  configuration.set("TLS", settings.tls);
  configuration.set("NET_DEVICES", settings.devices);
  configuration.suggest("WARN_INVALID_CONFIG", "n");
  for (const Setting& setting : kRdma) configuration.suggest(setting);
  suggest_patience(context, configuration);
  if (is_at_least(1, 18)) configuration.suggest(kAnyRoute);
  // Since UCX 1.16 kNoRemoteAccess also takes the lanes for the copies away.
  const bool rendezvous_may_hang = context.rdma.copies && is_at_least(1, 16);
  if (rendezvous_may_hang || rendezvous_may_crash(configuration)) configuration.insist(kNoRendezvous);
  if (context.rdma.copies) {
    // UCX 1.13 ends the process when it cannot register a buffer.
    configuration.insist(kNoZeroCopy);
    configuration.insist(kNoRemoteAccess);
  }
  return finished(std::move(settings), configuration);
}

Settings make_probe_settings(const std::string& port, const std::string& tls) {
  Configuration configuration;
  Settings settings{};
  settings.purpose = Purpose::probe;
  settings.tls = join(RdmaTransports(tls).datagrams, ",");
  settings.devices = port;
  configuration.set("TLS", settings.tls);
  configuration.set("NET_DEVICES", port);
  configuration.suggest("IB_RX_QUEUE_LEN", "128");
  configuration.suggest("IB_RX_BUFS_GROW", "128");
  configuration.suggest("IB_TX_BUFS_GROW", "16");
  if (is_at_least(1, 18)) configuration.suggest(kAnyRoute);
  configuration.suggest("UD_TIMEOUT", "3600s");  // after which UCX would end the process
  return finished(std::move(settings), configuration);
}

}  // namespace gossamer::ucx
