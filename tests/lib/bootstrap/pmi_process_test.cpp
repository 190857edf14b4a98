// Ranks that meet by PMI-1, served as strictly as Slurm does.
#include <doctest/doctest.h>
#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <map>

#include "tests/support/env_ranks.hpp"

namespace gossamer::test::pmi_process_test {
namespace {

/// A job of `size` ranks, and its launcher. To be made before they are forked.
class PmiJob {
 public:
  PmiJob(int size, std::string space) : size_(size), space_(std::move(space)) {
    for (int rank = 0; rank < size; ++rank) {
      std::array<int, 2> ends{};
      if (socketpair(AF_UNIX, SOCK_STREAM, 0, ends.data()) != 0) fail(Status::system, "no socketpair");
      ours_.emplace_back(ends[0]);
      theirs_.emplace_back(ends[1]);
    }
  }

  void enter(int rank) const {
    set_variables({{"PMI_RANK", std::to_string(rank)},
                   {"PMI_SIZE", std::to_string(size_)},
                   {"PMI_FD", std::to_string(theirs_[static_cast<std::size_t>(rank)].get())}});
  }

  /// The launcher's part, until all ranks have said farewell. Like mpi/pmi2 of Slurm it takes for a request what one
  /// read of 64 bytes, and later of 1024, returns. Returns "ok", or what is wrong with a request.
  std::string serve() {
    std::vector<pollfd> ready;
    for (const Fd& socket : ours_) ready.push_back({socket.get(), POLLIN, 0});
    std::vector<char> greeted(ready.size());
    for (int left = size_; left > 0;) {
      wait_for(ready, kHangSeconds);
      for (std::size_t rank = 0; rank < ready.size(); ++rank) {
        if (ready[rank].revents == 0) continue;
        std::string request(greeted[rank] != 0 ? 1024 : 64, '\0');
        const ssize_t count = read(ready[rank].fd, request.data(), request.size());
        if (count <= 0) return "a rank has gone without a farewell";
        request.resize(static_cast<std::size_t>(count));
        greeted[rank] = 1;
        if (!request.starts_with("cmd=") || request.find('\n') != request.size() - 1)
          return "half a request: " + request;
        request.pop_back();
        const std::string response = answer(request);
        if (response.starts_with("wrong")) return response + ": " + request;
        if (!response.empty()) say(rank, response);
        if (request != "cmd=finalize") continue;
        ready[rank].fd = -1;
        --left;
      }
    }
    return "ok";
  }

 private:
  static std::string word(const std::string& request, const std::string& name) {
    const std::size_t at = request.find(" " + name + "=");
    if (at == std::string::npos) return "";
    const std::size_t first = at + name.size() + 2;
    return request.substr(first, request.find(' ', first) - first);
  }
  void say(std::size_t rank, const std::string& line) const {
    const std::string whole = line + "\n";
    if (write(ours_[rank].get(), whole.data(), whole.size()) < 0) fail(Status::system, "a rank does not listen");
  }

  std::string answer(const std::string& request) {
    const std::string key = word(request, "key");
    const std::string value = word(request, "value");
    if (key.size() >= 64 || value.size() >= 1024) return "wrong: too long";
    if (request.starts_with("cmd=init ")) return "cmd=response_to_init rc=0 pmi_version=1 pmi_subversion=1";
    if (request == "cmd=get_maxes") return "cmd=maxes rc=0 kvsname_max=256 keylen_max=64 vallen_max=1024";
    if (request == "cmd=get_my_kvsname") return "cmd=my_kvsname rc=0 kvsname=" + space_;
    if (request == "cmd=finalize") return "cmd=finalize_ack rc=0";
    if (request == "cmd=barrier_in") {
      if (++waiting_ < size_) return "";
      waiting_ = 0;
      values_.merge(pending_);
      for (std::size_t rank = 0; rank < ours_.size(); ++rank) say(rank, "cmd=barrier_out rc=0");
      return "";
    }
    if (word(request, "kvsname") != space_ || key.empty()) return "wrong: no such store or key";
    if (request.starts_with("cmd=put ")) {
      pending_[key] = value;
      return "cmd=put_result rc=0";
    }
    if (!request.starts_with("cmd=get ")) return "wrong: unknown";
    return values_.contains(key) ? "cmd=get_result rc=0 value=" + values_[key] : "cmd=get_result rc=1";
  }

  int size_;
  std::string space_;
  std::vector<Fd> ours_;
  std::vector<Fd> theirs_;
  int waiting_ = 0;
  std::map<std::string, std::string> pending_;  // values that are to be seen after the next barrier
  std::map<std::string, std::string> values_;
};

/// Without it the launcher would wait: a process that run_processes() has forked runs no destructors.
void say_farewell() {
  const std::string line = "cmd=finalize\n";
  if (write(std::atoi(getenv("PMI_FD")), line.data(), line.size()) < 0) fail(Status::system, "the launcher has gone");
}

}  // namespace

TEST_CASE("every request to the launcher fits what Slurm reads at once, however long the store's name is") {
  for (const std::size_t letters : {std::size_t{6}, std::size_t{255}}) {
    CAPTURE(letters);
    PmiJob job(3, std::string(letters, '7'));
    const auto outcomes = run_processes(4, kHangSeconds, [&](int process, ForkedRanks&) {
      if (process == 3) return job.serve();
      job.enter(process);
      std::string said = exchange_twice(*meet_within(kPatienceSeconds), 5000);
      say_farewell();
      return said;
    });
    check_all(outcomes, Status::ok, {"ok"});
  }
}

TEST_CASE("if the ranks cannot meet without the launcher either, the sentence is about the launcher") {
  std::array<int, 2> ends{};
  REQUIRE(socketpair(AF_UNIX, SOCK_STREAM, 0, ends.data()) == 0);
  const Fd launcher(ends[0]);
  const Fd socket(ends[1]);
  const std::string refusal = "cmd=response_to_init rc=-1 pmi_version=2 pmi_subversion=0\n";
  REQUIRE(write(launcher.get(), refusal.data(), refusal.size()) > 0);
  const auto outcomes = run_processes(1, kHangSeconds, [&](int, ForkedRanks&) {
    set_variables(
        {{"PMI_RANK", "0"}, {"PMI_SIZE", "2"}, {"MPI_LOCALNRANKS", "2"}, {"PMI_FD", std::to_string(socket.get())}});
    return meet(1);
  });
  check_all(outcomes, Status::unsupported, {"does not speak PMI 1.1"});
}

TEST_CASE("a rank that never comes to the launcher's barrier is a timeout, and no later answer is taken for another") {
  PmiJob job(2, "4711.0");
  const auto outcomes = run_processes(3, kHangSeconds, [&](int process, ForkedRanks&) -> std::string {
    if (process == 2) return job.serve();
    job.enter(process);
    if (process == 1) {
      say_farewell();
      return "ok";
    }
    std::string said;
    for (const Status expected : {Status::timeout, Status::system}) {
      try {
        exchange_twice(*meet_within(2), 10);
      } catch (const Error& error) {
        if (error.status() != expected) throw;
        said += error.what();
      }
    }
    say_farewell();
    return said;
  });
  check(outcomes[0], Status::ok, {"not all of the 2 ranks have come within 2 s", "MASTER_ADDR"});
}

}  // namespace gossamer::test::pmi_process_test
