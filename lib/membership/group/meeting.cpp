#include "lib/membership/group/meeting.hpp"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <fstream>

#include "base/philox.hpp"
#include "base/token.hpp"
#include "lib/membership/net/frame_stream.hpp"
#include "lib/membership/short_text.hpp"

namespace gossamer::group {
namespace {

constexpr std::string_view kSeparators = ", \t\r\n";

std::string variable(const char* name) {
  const char* const value = std::getenv(name);
  return value == nullptr ? "" : value;
}

/// Without a name, a job is what a user's launcher has started, at one MASTER_PORT. Slurm's steps belong together.
std::uint64_t id_of(const std::string& job) {
  std::string name = job;
  if (name.empty()) {
    for (const char* each : {"TORCHELASTIC_RUN_ID", "SLURM_JOB_ID", "PMIX_NAMESPACE", "PMI_JOBID"}) {
      if (name.empty() && variable(each) != "none") name = variable(each);  // "none" is torchrun's default
    }
    name = sentence(getuid(), " ", variable("MASTER_PORT"), " ", name);
  }
  return fnv1a(name.data(), name.size());
}

/// The parts of a list. Separators inside brackets do not count, and # begins a comment.
std::vector<std::string> items_of(std::string_view list) {
  std::vector<std::string> items(1);
  bool in_brackets = false;
  bool in_comment = false;
  for (const char letter : list) {
    in_comment = letter == '#' || (in_comment && letter != '\n' && letter != '\r');
    in_brackets = letter == '[' || (in_brackets && letter != ']');
    if (in_comment) continue;
    if (!in_brackets && kSeparators.find(letter) != std::string_view::npos) {
      items.emplace_back();
    } else {
      items.back() += letter;
    }
  }
  std::erase(items, "");
  return items;
}

/// Appends the names that Slurm abbreviates as "node[01-03,7]"; one too many at most. False if `name` is no such text.
bool expand(const std::string& name, std::vector<std::string>& names) {
  const std::size_t open = name.find('[');
  const std::size_t close = name.find(']');
  if (open == std::string::npos && close == std::string::npos) {
    names.push_back(name);
    return true;
  }
  if (close == std::string::npos || close < open) return false;
  const std::vector<std::string> ranges = items_of(name.substr(open + 1, close - open - 1));
  for (const std::string& range : ranges) {
    const std::string from = range.substr(0, range.find('-'));
    const auto first = parse_number<std::uint32_t>(from);
    const auto last = from == range ? first : parse_number<std::uint32_t>(range.substr(from.size() + 1));
    if (!first || !last || *last < *first) return false;
    for (std::uint64_t number = *first; number <= *last && names.size() <= Meeting::kMostHosts; ++number) {
      std::string digits = std::to_string(number);
      digits.insert(0, from.size() - std::min(from.size(), digits.size()), '0');
      if (!expand(name.substr(0, open) + digits + name.substr(close + 1), names)) return false;
    }
  }
  return !ranges.empty();
}

}  // namespace

Meeting::Meeting(const std::string& meet, const std::string& job) : job_(id_of(job)), words_("meet=" + meet) {
  constexpr std::uint64_t kFirstPort = 20000;  // below those that Linux hands out, and PyTorch's 29400 and 29500
  constexpr std::uint64_t kRanges = 1000;
  port_ = static_cast<std::uint16_t>(kFirstPort + job_ % kRanges * kPorts);
  (meet.find('/') == std::string::npos ? list_ : file_) = meet;
  if (meet.empty()) {
    list_ = trimmed(variable("MASTER_ADDR") + " " + variable("SLURM_JOB_NODELIST"));
    words_ = list_.empty() ? "meet=, which is not set" : list_ + " (meet= is not set)";
  }
  const std::vector<Host> all = hosts();
  const auto with_port = std::ranges::find_if(all, [](const Host& host) { return host.port != 0; });
  if (file_.empty() && with_port != all.end()) port_ = with_port->port;
}

std::vector<Meeting::Host> Meeting::hosts() const {
  constexpr std::size_t kLongestFile = 1 << 20;
  if (file_.empty()) return hosts_in(list_);
  std::error_code error;
  if (std::filesystem::exists(file_, error)) return hosts_in(read_short_text(file_, kLongestFile, words_));
  if (!std::filesystem::is_directory(std::filesystem::path(file_).parent_path(), error)) {
    fail(Status::argument, words_, " is a file in a folder that does not exist");
  }
  return {};
}

std::vector<Meeting::Host> Meeting::hosts_in(std::string_view list) const {
  constexpr std::size_t kLongestName = 1000;
  std::vector<Host> hosts;
  for (std::string item : items_of(list)) {
    const auto expect = [&, shown = printable(item.substr(0, 80))](bool is_right) {
      if (is_right) return;
      fail(Status::argument, words_, " has '", shown, "', which is not like node1, node[1-4]:29600 or [::1]:29600");
    };
    const std::size_t colon = item.rfind(':');
    const bool has_port =
        colon != std::string::npos && colon > 0 && (colon == item.find(':') || item[colon - 1] == ']');
    const auto port = has_port ? parse_number<std::uint16_t>(item.substr(colon + 1)) : std::uint16_t{0};
    expect(port && (!has_port || *port > 0) && colon != 0);
    if (has_port) item.resize(colon);
    const bool is_ipv6 = item.find(':') != std::string::npos;
    if (is_ipv6 && item.starts_with('[') && item.ends_with(']')) item = item.substr(1, item.size() - 2);
    std::vector<std::string> names;
    expect(item.size() <= kLongestName && expand(item, names));
    for (std::string& name : names) hosts.push_back({std::move(name), *port});
    if (hosts.size() > kMostHosts) fail(Status::argument, words_, " names more than ", kMostHosts, " hosts");
  }
  return hosts;
}

Fd Meeting::listen() const {
  for (int port = port_; port < port_ + kPorts && port <= UINT16_MAX; ++port) {
    if (Fd listener = listen_on(static_cast<std::uint16_t>(port)); listener.valid()) return listener;
  }
  Fd listener = listen_on(0);
  if (!listener.valid()) fail(Status::system, "cannot listen for members: ", errno_text(errno));
  return listener;
}

std::vector<std::vector<SocketAddress>> Meeting::places() const {
  constexpr std::size_t kHostsAtOnce = 32;
  std::vector<Host> some = hosts();
  std::ranges::shuffle(some, std::mt19937_64(random_token()));
  some.resize(std::min(some.size(), kHostsAtOnce));
  std::vector<std::vector<SocketAddress>> places;
  for (const Host& host : some) {
    int unknown = 0;  // a host that is down may have no name
    const std::vector<SocketAddress> addresses = resolve(host.name, 0, unknown);
    const int first = host.port != 0 ? host.port : port_;
    const int ports = host.port != 0 && !file_.empty() ? 1 : kPorts;
    for (int port = first; port < first + ports && port <= UINT16_MAX && unknown == 0; ++port) {
      places.push_back(Contact{0, static_cast<std::uint16_t>(port), {}, addresses}.candidates(false));
    }
  }
  return places;
}

void Meeting::publish(std::span<const Contact> members) const {
  if (file_.empty()) return;
  const std::string draft = sentence(file_, ".", random_token());
  std::ofstream out(draft);
  for (const Contact& member : members) {
    out << member.candidates(member.addresses.empty()).front().text() << " # " << printable(member.host) << "\n";
  }
  out.close();
  if (out && std::rename(draft.c_str(), file_.c_str()) == 0) return;
  const std::string why = errno_text(errno);
  std::remove(draft.c_str());
  fail(Status::system, words_, " cannot be written: ", why);
}

}  // namespace gossamer::group
