#include "tests/members/simulator/network.hpp"

namespace gossamer::faults {

Network::Network(Timeline& events, std::size_t count, Time latency) : timeline(events), paths_(count * count) {
  constexpr std::uint32_t kFirstAddress = 0x0A000001;
  for (std::size_t i = 0; i < count; ++i) hosts.push_back({*this, i, kFirstAddress + static_cast<std::uint32_t>(i)});
  for (const Host& from : hosts) {
    for (const Host& to : hosts) path(from, to).latency = &from == &to ? 5us : latency;
  }
}

Host* Network::host_at(std::uint32_t address) noexcept {
  const auto found = std::ranges::find(hosts, address, &Host::address);
  return found == hosts.end() ? nullptr : &*found;
}

std::optional<Time> Network::carry(Path& path, std::size_t bytes) {
  ++packets_;
  while (!triggers_.empty() && triggers_.begin()->first <= packets_) {
    timeline.after(0ns, std::move(triggers_.extract(triggers_.begin()).mapped()));
  }
  if (path.cuts > 0 || (path.holes > 0 && bytes > Path::kLongestSmallPacket)) return std::nullopt;
  const std::chrono::duration<double> sending(static_cast<double>(bytes) / path.bytes_per_second);
  path.free_from = std::max(path.free_from, timeline.now()) + std::chrono::round<Time>(sending);
  return path.free_from + path.latency + timeline.random.up_to(path.latency / 2);
}

}  // namespace gossamer::faults
