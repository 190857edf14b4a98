#include "transport/ucx/settings.hpp"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <iterator>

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

/// Receives are posted ahead, so that a rendezvous would only cost a round trip per message. Not for RDMA networks,
/// where a rendezvous saves a copy: there UCX chooses the threshold.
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

/// UCX's settings for one endpoint: its own, changed by what the caller asks for and by what the library suggests.
class Configuration {
 public:
  Configuration() {
    const ucs_status_t status = ucp_config_read(nullptr, nullptr, &config_);
    if (status != UCS_OK) fail(Status::system, status_sentence("reading the configuration", status));
  }
  ~Configuration() {
    if (config_ != nullptr) ucp_config_release(config_);
  }
  Configuration(const Configuration&) = delete;
  Configuration& operator=(const Configuration&) = delete;

  [[nodiscard]] std::string own(std::string_view name) const { return std::string(own_.value(name)); }
  /// "KEY=value KEY=value": those that UCX has taken.
  [[nodiscard]] const std::string& suggestions() const noexcept { return suggestions_; }
  ucp_config_t* release() noexcept { return std::exchange(config_, nullptr); }

  /// Throws `argument` if UCX refuses.
  void set(const char* key, const std::string& value) {
    const ucs_status_t status = ucp_config_modify(config_, key, value.c_str());
    if (status != UCS_OK) {
      fail(Status::argument, status_sentence(sentence("setting ", key, " to '", value, "'"), status));
    }
  }
  /// Does nothing if the user has chosen a value, or if this version of UCX has no such setting.
  void suggest(const Setting& setting) {
    if (chosen_by_user(setting) || !suggest(setting.key, setting.value)) return;
    suggestions_ += sentence(suggestions_.empty() ? "" : " ", setting.key, "=", setting.value);
  }
  /// False if UCX refuses.
  bool suggest(std::string_view key, const std::string& value) {
    // Up to UCX 1.16 ucp_config_modify() takes the settings of TCP without the prefix that their variables have.
    constexpr std::string_view kNamePrefix = "TCP_";
    if (key.starts_with(kNamePrefix) && !is_at_least(1, 17)) key.remove_prefix(kNamePrefix.size());
    return ucp_config_modify(config_, std::string(key).c_str(), value.c_str()) == UCS_OK;
  }
  [[nodiscard]] bool chosen_by_user(const Setting& setting) const {
    const auto chosen = [&](const char* name) {
      if (name == nullptr) return false;
      if (std::getenv(sentence("UCX_", name).c_str()) != nullptr) return true;
      const std::string value = own(name);
      const auto is_value = [&](const char* each) { return each != nullptr && value == each; };
      return !value.empty() && std::ranges::none_of(setting.defaults, is_value);
    };
    return setting.variables[0] == nullptr ? chosen(setting.key) : std::ranges::any_of(setting.variables, chosen);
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
/// - Between hosts, by the names to leave out: UCX then uses RDMA where there is any, and warns of nothing elsewhere.
/// - On one host, by the names to use: UCX would poll any network transport by a system call at each progress().
/// - Never with System V memory, whose segments UCX opens to the user's whole group.
std::string choose_tls(const Options& options, const EndpointContext& context, Configuration& configuration) {
  if (options.given("tls") && options.text("tls") != "auto") {
    std::string tls = options.text("tls");
    std::ranges::replace(tls, '+', ',');
    configuration.set("TLS", tls);
    return tls;
  }
  if (!options.given("tls") && configuration.chosen_by_user(kTls)) return configuration.own("TLS");
  // Of names that this machine's UCX does not know.
  configuration.suggest("WARN_INVALID_CONFIG", "n");
  const bool cma = options.flag("cma");
  const bool by_memory = !context.survives && context.shares_memory && context.any_same_host;
  std::string tls = !by_memory               ? (context.any_other_host ? "^sm" : "self,tcp")
                    : context.any_other_host ? (cma ? "^sysv" : "^sysv,cma")
                                             : (cma ? "self,posix,cma" : "self,posix");
  configuration.set("TLS", tls);
  return tls;
}

/// The value of UCX_NET_DEVICES: the caller's interface, the user's, or the devices by which ranks have met and all
/// RDMA ports, whose networks reach only their own kind. Empty: UCX's choice.
std::string choose_devices(const EndpointContext& context, const std::string& tls, Configuration& configuration) {
  std::string devices = context.interface;
  if (!devices.empty()) {
    expect_devices(devices);
    configuration.set("NET_DEVICES", devices);
  } else if (configuration.chosen_by_user(kDevices)) {
    devices = configuration.own("NET_DEVICES");
  } else {
    std::vector<std::string> names = context.devices;
    // UCX 1.20 takes what stands for a host in the address of a loopback device for an IP address, and might connect to
    // whoever has it.
    if (is_at_least(1, 20) && !is_at_least(1, 21)) {
      std::erase(names, "lo");
      if (names.empty()) names = running_devices();
    }
    if (!names.empty() && includes_rdma(tls)) std::ranges::copy(rdma_ports(), std::back_inserter(names));
    for (const std::string& name : names) devices += (devices.empty() ? "" : ",") + name;
    if (!devices.empty()) configuration.suggest("NET_DEVICES", devices);
  }
  for (const std::string_view device : split(devices, ',')) {
    if (is_bridge(std::string(device))) configuration.suggest(kBridges);
  }
  return devices;
}

void suggest_defaults(const Settings& settings, const EndpointContext& context, Configuration& configuration) {
  const bool rdma = !rdma_ports().empty();
  if (!rdma && !includes_single_copy(settings.tls)) configuration.suggest(kNoZeroCopy);
  if (includes_single_copy(settings.tls)) {
    configuration.suggest(kSingleCopyThreshold);
  } else if (!rdma || !context.any_other_host) {
    configuration.suggest(kNoRendezvous);
  }
  if (includes_tcp(settings.tls)) {
    for (const Setting& setting : kTcp) configuration.suggest(setting);
  }
  if (!settings.shared_memory) return;
  for (const Setting& setting : kSharedMemory) configuration.suggest(setting);
}

}  // namespace

std::string status_sentence(std::string_view what, ucs_status_t status) {
  return sentence("UCX: ", what, ": ", ucs_status_string(status));
}

Settings make_settings(const Options& options, const EndpointContext& context) {
  Configuration configuration;
  Settings settings{};
  settings.tls = choose_tls(options, context, configuration);
  settings.shared_memory = includes_shared_memory(settings.tls);
  // All senders on a host write into one queue of the receiver. A sender that dies after reserving a place in the
  // queue, but before filling it, leaves a gap at which the receiver waits for ever, though others go on sending.
  if (context.survives && settings.shared_memory) {
    fail(Status::argument, "transport ucx: shared memory (UCX_TLS=", settings.tls,
         ") does not go on when a rank dies, as on_failure=continue asks; leave tls to the library, or take "
         "tls=self+tcp");
  }
  settings.devices = choose_devices(context, settings.tls, configuration);
  suggest_defaults(settings, context, configuration);
  settings.suggestions = configuration.suggestions();
  settings.config = configuration.release();
  return settings;
}

}  // namespace gossamer::ucx
