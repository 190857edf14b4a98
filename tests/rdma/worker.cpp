// One rank of test_rdma.py:  rdma_worker MODE BYTES CONFIG
//   sums       three all-reduces
//   loop       all-reduces until a call fails, or until stdin is closed
//   broadcast  broadcasts from rank 0 until a call fails
//   pool       three deals, of whose rows each must arrive once
//   mix        30 mixes, and 10 more once stdin is closed
//   steps      steps until the group has shrunk, and three more
//   early      the same, but rank 1 sends its part of the second step at once, and the others once stdin is closed
//   remap      all-reduces of buffers that are unmapped, emptied and freed between the calls
//   mremap     an all-reduce of a buffer whose pages mremap has replaced
//   fork       all-reduces, and children that read the buffer between and during the calls
// It prints the description of its communicator, "ready" after its first call, and how it has ended.
#include <gossamer/gossamer.h>
#include <poll.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdio>
#include <cstdlib>
#include <fstream>
#include <map>
#include <span>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

namespace {

void expect(bool holds, const std::string& what) {
  if (!holds) throw std::runtime_error("wrong: " + what);
}

void check(goss_status status) {
  if (status != GOSS_OK) throw std::runtime_error("status " + std::to_string(status) + ": " + goss_last_error());
}

class Worker {
 public:
  explicit Worker(std::size_t bytes) : count_(bytes / sizeof(float)), data_(map(nullptr)) {}
  ~Worker() {
    goss_tensor_destroy(tensor_);
    goss_comm_destroy(comm_);
  }
  Worker(Worker&&) = delete;

  void create(const char* config) {
    check(goss_comm_create_env(config, &comm_));
    check(goss_tensor_create(comm_, "x", GOSS_FLOAT32, 1, &count_, nullptr, &tensor_));
    std::array<char, 8192> text{};
    check(goss_comm_describe(comm_, text.data(), text.size()));
    std::fputs(text.data(), stdout);
  }

  void sums() {
    for (int call = 0; call < 3; ++call) sum(data_);
    std::ifstream status("/proc/self/status");
    for (std::string line; std::getline(status, line);) {
      if (line.starts_with("VmPin")) std::puts(line.c_str());
    }
  }

  void loop() {
    for (float is_last = 0; is_last == 0;) {
      sum(data_);
      pollfd input{STDIN_FILENO, POLLIN, 0};
      is_last = ::poll(&input, 1, 0) == 1 ? 1 : 0;
      check(goss_comm_allreduce(comm_, &is_last, &is_last, 1, GOSS_FLOAT32, GOSS_SUM, nullptr));
    }
  }

  void broadcast() {
    for (;; say_ready()) check(goss_broadcast(tensor_, data_, 0));
  }

  void pool() {
    const std::size_t all = 3 * count_ * static_cast<std::size_t>(goss_comm_size(comm_));
    goss_pool* pool = nullptr;
    check(goss_pool_create(comm_, sizeof(float), all, GOSS_KEEP_UNIFORM, &pool));
    for (int deal = 0; deal < 3; ++deal) {
      std::fill_n(data_, count_, 3.0F);
      check(goss_pool_add(pool, data_, count_));
      check(goss_pool_deal(pool));
    }
    check(goss_pool_draw(pool, data_, count_));
    expect(std::all_of(data_, data_ + count_, [](float each) { return each > 2.999F && each < 3.001F; }), "a row");
    auto kept = static_cast<std::int64_t>(goss_pool_count(pool));
    check(goss_comm_allreduce(comm_, &kept, &kept, 1, GOSS_INT64, GOSS_SUM, nullptr));
    expect(std::cmp_equal(kept, all), "the number of rows");
  }

  void mix() {
    for (int round = 0; round < 40; ++round) {
      if (round == 30) std::getchar();
      std::fill_n(data_, count_, 3.0F);
      check(goss_mix(tensor_, data_));
      expect(std::all_of(data_, data_ + count_, [](float each) { return each > 2.999F && each < 3.001F; }), "a mix");
      say_ready();
    }
    std::array<int, 8> failed{};
    int count = 0;
    check(goss_comm_failed(comm_, failed.data(), failed.size(), &count));
    for (const int rank : std::span(failed).first(static_cast<std::size_t>(count))) std::printf("failed %d\n", rank);
  }

  void steps() {
    const int founders = goss_comm_size(comm_);
    for (int after = 0; after < 3; after += goss_comm_size(comm_) < founders ? 1 : 0) {
      step();
      say_ready();
    }
    std::printf("members %d\n", goss_comm_size(comm_));
  }

  void early() {
    step();
    say_ready();
    if (goss_comm_rank(comm_) != 1) std::getchar();
    steps();
  }

  void remap() {
    sum(data_);
    ::munmap(data_, bytes());
    sum(map(data_));
    sum(map(data_));  // over pages that are mapped
    ::madvise(data_, bytes(), MADV_DONTNEED);
    sum(data_);
    for (int round = 0; round < 2; ++round) {
      std::vector<float> block(count_);
      sum(block.data());
      block.resize(2 * count_);
      sum(block.data());
    }
  }

  void mremap() {
    sum(data_);
    ::mremap(map(nullptr), bytes(), bytes(), MREMAP_MAYMOVE | MREMAP_FIXED, data_);
    sum(data_);
  }

  void fork() {
    for (int call = 0; call < 3; ++call) {
      goss_request* request = nullptr;
      fill(data_);
      check(goss_iallreduce(tensor_, data_, GOSS_SUM, &request));
      in_child([] { return true; });
      check(goss_wait(&request));
      expect(is_sum(data_), "a sum beside a fork");
      in_child([this] { return is_sum(data_); });
    }
  }

 private:
  [[nodiscard]] std::size_t bytes() const { return count_ * sizeof(float); }

  float* map(float* at) const {
    const int flags = MAP_PRIVATE | MAP_ANONYMOUS | (at != nullptr ? MAP_FIXED : 0);
    return static_cast<float*>(::mmap(at, bytes(), PROT_READ | PROT_WRITE, flags, -1, 0));
  }

  /// Small integers, whose sums are exact, and differ from call to call.
  [[nodiscard]] int common_part(std::size_t i) const { return calls_ % 1000 + static_cast<int>(i % 127); }

  void fill(float* data) {
    ++calls_;
    const int rank = goss_comm_rank(comm_);
    for (std::size_t i = 0; i < count_; ++i) data[i] = static_cast<float>(rank + common_part(i));
  }

  [[nodiscard]] bool is_sum(const float* data) const {
    const int size = goss_comm_size(comm_);
    const int ranks = size * (size - 1) / 2;
    for (std::size_t i = 0; i < count_; ++i) {
      if (data[i] != static_cast<float>(ranks + size * common_part(i))) return false;
    }
    return true;
  }

  void sum(float* data) {
    fill(data);
    check(goss_allreduce(tensor_, data, GOSS_SUM));
    expect(is_sum(data), "the sum of call " + std::to_string(calls_));
    say_ready();
  }

  void step() {
    goss_step begun{};
    std::fill_n(data_, count_, 1.0F);
    check(goss_step_begin(comm_, &begun));
    check(goss_allreduce(tensor_, data_, GOSS_SUM));
    check(goss_step_end(comm_));
    expect(std::count(data_, data_ + count_, goss_comm_size(comm_)) == static_cast<long>(count_), "a step's sum");
  }

  template <typename Check>
  static void in_child(Check holds) {
    const pid_t child = ::fork();
    if (child == 0) ::_exit(holds() ? 0 : 1);
    int status = -1;
    ::waitpid(child, &status, 0);
    expect(status == 0, "a child has ended with status " + std::to_string(status));
  }

  void say_ready() {
    if (!std::exchange(is_ready_, true)) std::puts("ready");
  }

  std::size_t count_;
  float* data_;
  goss_comm* comm_ = nullptr;
  goss_tensor* tensor_ = nullptr;
  int calls_ = 0;
  bool is_ready_ = false;
};

}  // namespace

int main(int argc, char** argv) {
  std::setvbuf(stdout, nullptr, _IOLBF, 0);
  try {
    const std::map<std::string, void (Worker::*)()> modes = {
        {"sums", &Worker::sums},   {"loop", &Worker::loop},     {"broadcast", &Worker::broadcast},
        {"pool", &Worker::pool},   {"mix", &Worker::mix},       {"steps", &Worker::steps},
        {"remap", &Worker::remap}, {"mremap", &Worker::mremap}, {"fork", &Worker::fork},
        {"early", &Worker::early}};
    expect(argc == 4 && modes.contains(argv[1]), "usage: rdma_worker MODE BYTES CONFIG");
    Worker worker(std::strtoul(argv[2], nullptr, 0));
    worker.create(argv[3]);
    (worker.*modes.at(argv[1]))();
  } catch (const std::exception& error) {
    std::puts(error.what());
    return 1;
  }
  return 0;
}
