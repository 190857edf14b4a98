#include "tools/info.hpp"

#include <hwy/highway.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <string>
#include <vector>

#include "base/did_you_mean.hpp"
#include "base/json.hpp"
#include "base/quotes.hpp"
#include "compress/codec.hpp"
#include "lib/config/config.hpp"
#include "lib/config/rules.hpp"
#include "lib/device/nccl.hpp"
#include "lib/gossip/outer_optimiser.hpp"
#include "lib/gossip/registry.hpp"
#include "tools/perf/device_array.hpp"
#include "tools/perf/ranks.hpp"
#include "tools/perf/session.hpp"
#include "topology/numa.hpp"
#include "topology/topology.hpp"
#include "transport/rdma.hpp"
#include "transport/transport.hpp"

namespace gossamer::tools {
namespace {

/// An entry of any registry, as `gossamer info` shows it.
struct Item {
  std::string name;
  std::string summary;
  std::vector<Key> keys;

  /// Without the shape that the name of a topology may show.
  [[nodiscard]] std::string_view word() const { return std::string_view(name).substr(0, name.find_first_of(":[")); }
};

/// A registry, or the keys of the configuration.
struct Listing {
  std::string_view name;  ///< on the command line and in JSON
  const char* title;
  std::vector<Item> items;
  std::vector<Key> keys = {};

  [[nodiscard]] std::vector<std::string_view> words() const {
    std::vector<std::string_view> all;
    for (const Item& item : items) all.push_back(item.word());
    for (const Key& key : keys) all.push_back(key.name);
    return all;
  }
};

/// The entries of a registry whose entries have a name, a summary and keys.
template <typename Entry>
std::vector<Item> items_of(std::span<const Entry> entries) {
  std::vector<Item> items;
  for (const Entry& entry : entries) {
    items.push_back({std::string(entry.name), std::string(entry.summary), {entry.keys.begin(), entry.keys.end()}});
  }
  return items;
}

std::vector<Item> codec_items() {
  std::vector<Item> items;
  for (const CodecEntry& entry : codecs()) {
    items.push_back({std::string(entry.name), std::string(entry.summary), keys_of(entry)});
    if (can_be_gathered(*make_codec(entry.name, {DType::float32, {64, 64}}).codec)) continue;
    std::ranges::find(items.back().keys, "reduce", &Key::name)->meaning =
        "steps and auto both sum at each hop. allgather is refused";
  }
  return items;
}

std::vector<Item> topology_items() {
  std::vector<Item> items;
  for (const TopologyEntry& entry : topologies()) {
    items.push_back({std::string(entry.form), std::string(entry.summary), {entry.keys.begin(), entry.keys.end()}});
  }
  return items;
}

std::vector<Listing> listings() {
  return {{"codecs", "Codecs (codec=NAME:key=value,...)", codec_items()},
          {"topologies", "Topologies (topology=NAME)", topology_items()},
          {"mixings", "Gossip methods (mixing=NAME)", items_of(gossip_methods())},
          {"outer_optimisers", "Outer optimisers (outer=NAME)", items_of(outer_optimisers())},
          {"transports", "Transports (transport=NAME)", items_of(transports())},
          {"configuration",
           "Configuration (key=value ..., or GOSSAMER_<KEY> in the environment)",
           {},
           {config_keys().begin(), config_keys().end()}}};
}

/// The list of that name, or all that has that name in any list. The name may come with options, as in a spec.
std::vector<Listing> listings_named(const std::string& text) {
  const std::string name = text.substr(0, text.find_first_of(":="));
  const std::vector<Listing> all = listings();
  std::vector<Listing> found;
  std::vector<std::string_view> lists;
  std::vector<std::string_view> known;
  for (const Listing& whole : all) {
    if (whole.name == name) return {whole};
    Listing part = whole;
    std::erase_if(part.items, [&](const Item& item) { return item.word() != name; });
    std::erase_if(part.keys, [&](const Key& key) { return key.name != name; });
    if (!part.words().empty()) found.push_back(std::move(part));
    lists.push_back(whole.name);
    known.push_back(whole.name);
    for (const std::string_view word : whole.words()) known.push_back(word);
  }
  if (!found.empty()) return found;
  fail(Status::argument, "unknown name '", name, "'", did_you_mean(name, known),
       "; gossamer info LIST has the names of ", join(lists));
}

std::string instruction_sets() {
  std::string names;
  const auto supported = static_cast<std::uint64_t>(hwy::SupportedTargets());
  for (std::uint64_t bits = supported & static_cast<std::uint64_t>(HWY_TARGETS); bits != 0; bits &= bits - 1) {
    if (!names.empty()) names += ' ';
    names += hwy::TargetName(static_cast<std::int64_t>(bits & -bits));
  }
  return names;
}

/// The devices that the transport uses on this machine between two ranks: of one host, or, with `same_host` false, as
/// if they were on two.
std::string devices_between(const TransportEntry& entry, bool same_host) {
  const Spec spec{std::string(entry.name), {}, {}};
  const Options options("transport " + spec.name, spec, entry.keys);
  EndpointContext context{
      .rank = 0, .size = 2, .any_same_host = same_host, .any_other_host = !same_host, .interface = {}};
  RdmaOffer offer = same_host ? RdmaOffer() : RdmaOffer::read(spec, "");
  offer.open_probes(0);
  offer.keep_one_port();
  if (!offer.ports.empty()) {
    context.any_other_host = false;
    context.rdma = {.ports = offer.ports, .tls = offer.tls, .copies = offer.copies, .peers = {1}, .witnesses = {}};
  }
  const auto open = [&] {
    if (offer.ports.empty()) return entry.open(options, context);
    return with_rdma(context, entry.name == "auto" ? entry.open(options, context) : nullptr);
  };
  const auto peer = open();  // destroyed after `endpoint`, which may still send to it
  const auto endpoint = open();
  endpoint->connect(1, peer->address(), same_host);
  std::string text = endpoint->describe() + (offer.obstacle.empty() ? "" : "  no RDMA: " + offer.obstacle);
  while (!text.empty() && text.back() == '\n') text.pop_back();
  return text;
}

/// The devices of the transport within a host and between hosts, or the reason why it cannot be used here.
std::string devices_of(const TransportEntry& entry) {
  try {
    if (entry.same_process) return "threads of one process: memory only";
    if (entry.open == nullptr) return "the networks of the program's MPI";
    return devices_between(entry, true) + "\n" + devices_between(entry, false);
  } catch (const std::exception& error) {
    return std::string("not usable here: ") + error.what();
  }
}

std::string kernels_for_devices() {
  std::string names;
  for (const CodecEntry& entry : codecs()) {
    const CodecChoice choice = make_codec(entry.name, {DType::float32, {64, 64}});
    if (choice.codec->works_on_device()) names += std::string(names.empty() ? "" : ", ") + std::string(entry.name);
  }
  return "built in for " + names +
         "; they need compute capability 7.0 and a driver for CUDA 12; data for other codecs are copied to the host";
}

std::string nccl() {
  try {
    return "NCCL " + Nccl::version();
  } catch (const std::exception& error) {
    return error.what();
  }
}

void print_indented(const std::string& text, const char* indent) {
  std::size_t begin = 0;
  while (begin <= text.size()) {
    const std::size_t end = std::min(text.find('\n', begin), text.size());
    std::printf("%s%s\n", indent, text.substr(begin, end - begin).c_str());
    begin = end + 1;
  }
}

void print_key(const Key& key) {
  const std::string shown = std::string(key.name) + "=" + std::string(key.fallback);
  std::printf("    %-18s  %s\n", shown.c_str(), std::string(key.meaning).c_str());
}

void print_listings(const std::vector<Listing>& shown) {
  std::printf("Keys are shown with their defaults.\n");
  for (const Listing& listing : shown) {
    std::printf("\n%s\n", listing.title);
    for (const Item& item : listing.items) {
      std::printf("  %-20s %s\n", item.name.c_str(), item.summary.c_str());
      for (const Key& key : item.keys) print_key(key);
    }
    for (const Key& key : listing.keys) print_key(key);
  }
}

void print_index() {
  std::printf("gossamer info NAME shows one codec, topology or key, such as int8; gossamer info --all shows all.\n");
  std::vector<std::string_view> names;
  for (const Listing& listing : listings()) names.push_back(listing.name);
  std::printf("A NAME may also be a list: %s.\n", join(names).c_str());
}

void print_machine() {
  std::printf("gossamer %s\n", GOSSAMER_VERSION);
  std::printf("  compiler          %s\n  build type        %s\n", GOSSAMER_COMPILER, GOSSAMER_BUILD_TYPE);
  std::printf("  sanitizers        %s\n", *GOSSAMER_SANITIZERS != '\0' ? GOSSAMER_SANITIZERS : "none");
  std::printf("  instruction sets  %s (best first)\n", instruction_sets().c_str());
  std::printf("\nIn use on this machine\n");
  for (const TransportEntry& entry : transports()) {
    std::printf("  %s\n", std::string(entry.name).c_str());
    print_indented(devices_of(entry), "    ");
  }
  std::printf("  NUMA\n");
  print_indented(NumaNodes::find().describe(), "    ");
  std::printf("  RDMA\n");
  print_indented(describe_rdma(), "    ");
  std::printf("  GPUs\n");
  print_indented(DeviceArray::describe_devices(), "    ");
  std::printf("  kernels for GPUs\n");
  print_indented(kernels_for_devices(), "    ");
  std::printf("  sums over the GPUs of a host\n");
  print_indented(nccl(), "    ");
  std::printf("\n");
}

Json json_of_keys(std::span<const Key> keys) {
  Json out = Json::array();
  for (const Key& key : keys) out.push_back({{"key", key.name}, {"default", key.fallback}, {"meaning", key.meaning}});
  return out;
}

Json json_of_listings(const std::vector<Listing>& shown) {
  Json out = Json::object();
  for (const Listing& listing : shown) {
    Json& entries = out[std::string(listing.name)] = json_of_keys(listing.keys);
    if (!listing.keys.empty()) continue;
    for (const Item& item : listing.items) {
      entries.push_back({{"name", item.name}, {"summary", item.summary}, {"keys", json_of_keys(item.keys)}});
    }
  }
  return out;
}

void print_listings_as_json(const std::vector<Listing>& shown) {
  std::puts(json_text(json_of_listings(shown)).c_str());
}

void print_json() {
  Json out;
  out["version"] = GOSSAMER_VERSION;
  out["compiler"] = GOSSAMER_COMPILER;
  out["build_type"] = GOSSAMER_BUILD_TYPE;
  out["sanitizers"] = GOSSAMER_SANITIZERS;
  out["instruction_sets"] = instruction_sets();
  out.update(json_of_listings(listings()));
  for (const Rule& rule : rules()) {
    out["rules"].push_back({{"refuses", name_of(rule.refused)},
                            {"first", rule.first},
                            {"second", rule.second},
                            {"message", rule.message}});
  }
  Json& in_use = out["in_use"];
  for (const TransportEntry& entry : transports()) in_use[std::string(entry.name)] = devices_of(entry);
  in_use["numa"] = NumaNodes::find().describe();
  in_use["rdma"] = describe_rdma();
  in_use["gpus"] = DeviceArray::describe_devices();
  in_use["gpu_kernels"] = kernels_for_devices();
  std::puts(json_text(out).c_str());
}

/// Makes a communicator and prints rank 0's goss_comm_describe: what `auto` has chosen, why, and the measured links.
int print_communicator(const InfoOptions& options) {
  const bool names_transport = !Config::value_of("transport", options.config).empty();
  const std::string transport = options.inproc > 0 && !names_transport ? " transport=inproc " : " ";
  const std::string config = "topology=" + as_word(options.topology) + transport + options.config;
  const RankMain rank_main = [](goss_comm* owned) {
    Session session(owned);
    if (session.rank() == 0) std::printf("%s", session.describe().c_str());
    session.barrier();
    return 0;
  };
  if (options.inproc > 0) return run_threads(options.inproc, config, rank_main);
  if (options.ranks > 0) return run_children(options.ranks, config, rank_main);
  return run_from_environment(config, rank_main);
}

}  // namespace

int run_info(const InfoOptions& options) {
  if (!options.topology.empty()) return print_communicator(options);
  if (!options.name.empty()) {
    (options.json ? print_listings_as_json : print_listings)(listings_named(options.name));
  } else if (options.json) {
    print_json();
  } else {
    print_machine();
    // Scripts and bug reports get everything. On a terminal the lists would push the machine off the screen.
    options.all || isatty(STDOUT_FILENO) == 0 ? print_listings(listings()) : print_index();
  }
  return 0;
}

}  // namespace gossamer::tools
