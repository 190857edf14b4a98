#include <dlfcn.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>

#include "base/deadline.hpp"
#include "base/number.hpp"
#include "lib/bootstrap/launcher_store.hpp"
#include "net/socket.hpp"

namespace gossamer {
namespace {

/// What the launcher answers: "cmd=get_result rc=0 value=4a4b".
class Answer {
 public:
  explicit Answer(std::string line) : line_(std::move(line)) {}

  /// The value of `key`, which is in every such answer.
  [[nodiscard]] std::string value(const std::string& key) const {
    const std::string start = key + "=";
    std::size_t at = line_.starts_with(start) ? 0 : line_.find(" " + start);
    if (at == std::string::npos) fail(Status::system, "the launcher answers '", line_, "', without ", key);
    at = line_.find('=', at) + 1;
    return line_.substr(at, line_.find(' ', at) - at);
  }
  [[nodiscard]] int number(const std::string& key) const {
    const auto parsed = parse_number<int>(value(key));
    if (!parsed) fail(Status::system, "the launcher answers '", line_, "': ", key, " is no number");
    return *parsed;
  }

 private:
  std::string line_;
};

/// The process' connection to its launcher. There is one for all communicators, since a process may greet only once.
class Connection {
 public:
  static Connection& get() {
    static Connection connection;
    return connection;
  }
  Connection(Connection&&) = delete;
  /// Without this farewell the launcher takes the end of the process for a failure.
  ~Connection() {
    if (getpid() != process_) return;
    try {
      if (late_) {
        send("cmd=finalize\n");
      } else {
        ask("cmd=finalize", Deadline::in(5));
      }
    } catch (const Error&) {
      // The launcher has ended before.
    }
  }

  /// Throws `timeout` if the answer has not come by then. It may still come, and would be taken for the next one's: so
  /// the process asks nothing more.
  Answer ask(const std::string& question, const Deadline& deadline, FunctionRef<void()> meanwhile = {}) {
    if (late_) {
      fail(Status::system,
           "the launcher still owes this process an answer, since ranks did not come before: set "
           "MASTER_ADDR and MASTER_PORT to meet without it");
    }
    send(question + "\n");
    while (unread_.find('\n') == std::string::npos) {
      while (!is_readable(deadline)) {
        late_ = deadline.expired() || (meanwhile && is_interrupted());
        if (late_) fail(Status::timeout, "the launcher has not answered '", question, "'");
        if (meanwhile) meanwhile();
      }
      std::array<char, 1024> letters;
      const ssize_t count = ::read(fd_, letters.data(), letters.size());
      if (count <= 0) fail(Status::system, "the launcher has closed its connection");
      unread_.append(letters.data(), static_cast<std::size_t>(count));
    }
    const std::size_t end = unread_.find('\n');
    Answer answer(unread_.substr(0, end));
    unread_.erase(0, end + 1);
    return answer;
  }
  [[nodiscard]] const std::string& space() const noexcept { return space_; }
  /// Characters that a value may have in a request which begins with `start`.
  [[nodiscard]] std::size_t room_after(const std::string& start) const {
    // MPICH's own library sends no more, and Slurm reads no more at a time.
    constexpr std::size_t kLongestRequest = 1023;
    constexpr std::size_t kLeast = 2;  // a byte
    const std::size_t used = start.size() + 1;
    const std::size_t room = std::min(longest_value_, kLongestRequest - std::min(used, kLongestRequest));
    if (room < kLeast) fail(Status::system, "the launcher leaves no room for a value after '", start, "'");
    return room;
  }

 private:
  Connection() : fd_(descriptor()), process_(getpid()) {
    const Deadline deadline = Deadline::in(30);
    const Answer greeting = ask("cmd=init pmi_version=1 pmi_subversion=1", deadline);
    if (greeting.number("rc") != 0) fail(Status::unsupported, "the launcher does not speak PMI 1.1");
    longest_value_ = static_cast<std::size_t>(std::max(ask("cmd=get_maxes", deadline).number("vallen_max"), 1)) - 1;
    space_ = ask("cmd=get_my_kvsname", deadline).value("kvsname");
  }
  static int descriptor() {
    const auto fd = parse_number<int>(variable_value("PMI_FD"));
    if (!fd) fail(Status::argument, "PMI_FD is not set: no launcher with PMI has started this process");
    return *fd;
  }

  /// Whole, since Slurm takes what one read() returns for a request.
  void send(const std::string& line) const {
    ssize_t sent = ::send(fd_, line.data(), line.size(), MSG_NOSIGNAL);
    if (sent < 0 && errno == ENOTSOCK) sent = ::write(fd_, line.data(), line.size());
    if (sent != static_cast<ssize_t>(line.size())) {
      fail(Status::system, "cannot write to the launcher: ", errno_text(errno));
    }
  }
  /// Waits for a moment at most.
  [[nodiscard]] bool is_readable(const Deadline& deadline) const {
    pollfd readable{fd_, POLLIN, 0};
    wait_for({&readable, 1}, std::min(deadline.remaining_seconds(), kInterruptionSeconds));
    return readable.revents != 0;
  }

  int fd_;
  pid_t process_;
  bool late_ = false;   // an answer
  std::string unread_;  // of what the launcher has said
  std::size_t longest_value_ = 0;
  std::string space_;  // the name of the store
};

int from_environment(const char* name) {
  const auto number = parse_number<int>(variable_value(name));
  if (!number) fail(Status::argument, name, " is not set, or no number");
  return *number;
}

constexpr std::string_view kDigits = "0123456789abcdef";

std::string hex_of(Bytes blob) {
  std::string text;
  for (const std::byte each : blob) {
    text += kDigits[std::to_integer<std::size_t>(each) >> 4];
    text += kDigits[std::to_integer<std::size_t>(each) & 15];
  }
  return text;
}

void append_hex(std::vector<std::byte>& blob, std::string_view text) {
  for (std::size_t i = 0; i + 1 < text.size(); i += 2) {
    blob.push_back(static_cast<std::byte>(kDigits.find(text[i]) << 4 | kDigits.find(text[i + 1])));
  }
}

class PmiStore final : public LauncherStore {
 public:
  PmiStore(double timeout_seconds, const LongWait& wait)
      : connection_(Connection::get()),
        timeout_seconds_(timeout_seconds),
        wait_(wait),
        rank_(from_environment("PMI_RANK")),
        size_(from_environment("PMI_SIZE")) {}

  [[nodiscard]] int rank() const noexcept override { return rank_; }
  [[nodiscard]] int size() const noexcept override { return size_; }

  /// In pieces, since requests have a greatest length.
  void put(const std::string& key, Bytes blob) override {
    for (std::size_t at = 0; at < blob.size();) {
      const std::string start = request("put", key_of(rank_, key, at)) + " value=";
      const Bytes part = blob.subspan(at, std::min(connection_.room_after(start) / 2, blob.size() - at));
      const Answer answer = ask(start + hex_of(part));
      if (answer.number("rc") != 0) fail(Status::system, "the launcher refuses ", part.size(), " bytes");
      at += part.size();
    }
  }
  void fence() override {
    const auto whom = [this] {
      return sentence("all ", size_, " ranks to make the communicator, by the launcher's PMI");
    };
    try {
      wait_.begin();
      connection_.ask("cmd=barrier_in", Deadline::in(timeout_seconds_), [&] { wait_.remind(whom); });
    } catch (const Error& error) {
      if (error.status() != Status::timeout) throw;
      expect_no_interruption();
      fail(Status::timeout, "not all of the ", size_, " ranks have come within ", timeout_seconds_,
           " s; PMI does not say which are missing");
    }
  }
  std::vector<std::byte> get(int rank, const std::string& key, std::size_t bytes) override {
    std::vector<std::byte> blob;
    while (blob.size() < bytes) {
      const std::string text = ask(request("get", key_of(rank, key, blob.size()))).value("value");
      append_hex(blob, text);
      if (text.empty()) break;
    }
    if (blob.size() != bytes) fail(Status::system, "the launcher has ", blob.size(), " of ", bytes, " bytes");
    return blob;
  }
  /// In hexadecimal digits so many bytes leave 127 characters of a request for the names of the store and of the key.
  [[nodiscard]] std::size_t bytes_per_request() const noexcept override { return 448; }

 private:
  /// Far below the 64 characters that launchers take.
  static std::string key_of(int rank, const std::string& key, std::size_t at) {
    return sentence(key, ".", rank, ".", at);
  }
  [[nodiscard]] std::string request(const std::string& command, const std::string& key) const {
    return "cmd=" + command + " kvsname=" + connection_.space() + " key=" + key;
  }
  Answer ask(const std::string& question) { return connection_.ask(question, Deadline::in(timeout_seconds_)); }

  Connection& connection_;
  double timeout_seconds_;
  LongWait wait_;
  int rank_;
  int size_;
};

void expect_no_mpi() {
  if (dlsym(RTLD_DEFAULT, "MPI_Init") == nullptr) return;
  fail(Status::unsupported,
       "this program has MPI, which talks to the launcher itself: use goss_comm_create_mpi, or set MASTER_ADDR and "
       "MASTER_PORT");
}

}  // namespace

std::unique_ptr<LauncherStore> pmi_store(double timeout_seconds, const LongWait& wait) {
  expect_no_mpi();
  return std::make_unique<PmiStore>(timeout_seconds, wait);
}

std::string pmi_store_name() {
  expect_no_mpi();
  return Connection::get().space();
}

}  // namespace gossamer
