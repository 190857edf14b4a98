#include "lib/bootstrap/launcher_store.hpp"

#ifdef GOSSAMER_PMIX
#include <dlfcn.h>
#include <pmix.h>
#include <unistd.h>

#include <condition_variable>
#include <cstdlib>
#include <cstring>
#include <mutex>
#include <optional>
#include <utility>

#include "base/deadline.hpp"
#include "lib/bootstrap/some_ranks.hpp"
#endif

namespace gossamer {
namespace {

constexpr const char* kRemedy =
    "; set MASTER_ADDR to rank 0's host and MASTER_PORT to a free port (mpirun -x MASTER_ADDR=node1 -x "
    "MASTER_PORT=29500)";

}  // namespace

#ifdef GOSSAMER_PMIX
namespace {

/// What PMIx' thread answers to one that waits until a deadline, since not every launcher heeds PMIX_TIMEOUT. PMIx and
/// the waiting thread share it: the answer may come when nobody waits any more.
class Reply {
 public:
  /// What is asked. PMIx may read it until it answers.
  struct Question {
    pmix_proc_t about;
    std::string key;
    pmix_info_t option;
  };

  /// Calls start(question, context), which begins an operation of PMIx that is to call on_done or on_value with this
  /// context.
  template <typename Start>
  static std::shared_ptr<Reply> to(const Question& question, const Start& start) {
    auto reply = std::make_shared<Reply>();
    reply->question_ = question;
    auto context = std::make_unique<std::shared_ptr<Reply>>(reply);
    const pmix_status_t begun = start(std::as_const(reply->question_), context.get());
    if (begun == PMIX_SUCCESS) {
      static_cast<void>(context.release());
    } else {  // PMIx calls nobody
      reply->set(begun == PMIX_OPERATION_SUCCEEDED ? PMIX_SUCCESS : begun, nullptr);
    }
    return reply;
  }
  static void on_done(pmix_status_t status, void* context) { on_value(status, nullptr, context); }
  static void on_value(pmix_status_t status, pmix_value_t* value, void* context) {
    const std::unique_ptr<std::shared_ptr<Reply>> reply(static_cast<std::shared_ptr<Reply>*>(context));
    (*reply)->set(status, value);
  }

  bool comes_within(double seconds) {
    std::unique_lock lock(mutex_);
    return answered_.wait_for(lock, Seconds(std::max(seconds, 0.0)), [this] { return status_.has_value(); });
  }
  /// PMIX_ERR_TIMEOUT if there is no answer by then.
  pmix_status_t wait(const Deadline& deadline) {
    comes_within(deadline.remaining_seconds());
    const std::lock_guard lock(mutex_);
    return status_.value_or(PMIX_ERR_TIMEOUT);
  }
  /// After wait() has returned PMIX_SUCCESS.
  [[nodiscard]] const std::vector<std::byte>& blob() const noexcept { return blob_; }

 private:
  void set(pmix_status_t status, const pmix_value_t* value) {
    const std::lock_guard lock(mutex_);
    if (status == PMIX_SUCCESS && value != nullptr && value->type == PMIX_BYTE_OBJECT) {
      const auto* const first = reinterpret_cast<const std::byte*>(value->data.bo.bytes);
      blob_.assign(first, first + value->data.bo.size);
    }
    status_ = status;
    answered_.notify_all();
  }

  Question question_;
  std::mutex mutex_;
  std::condition_variable answered_;
  std::optional<pmix_status_t> status_;
  std::vector<std::byte> blob_;
};

/// The functions of libpmix, of which the header has only declarations.
class Pmix {
 public:
  static const Pmix& get() {
    static const Pmix pmix;
    return pmix;
  }
  Pmix(Pmix&&) = delete;
  /// Without this farewell the launcher takes the end of the process for a failure.
  ~Pmix() {
    if (getpid() == process_) finalize_(nullptr, 0);
  }

  void expect(pmix_status_t status, const char* what) const {
    if (status == PMIX_SUCCESS) return;
    const Status kind = status == PMIX_ERR_TIMEOUT ? Status::timeout : Status::system;
    fail(kind, "PMIx cannot ", what, ": ", error_string_(status));
  }
  [[nodiscard]] const pmix_proc_t& self() const noexcept { return self_; }
  /// `rank` of this job; PMIX_RANK_WILDCARD: all.
  [[nodiscard]] pmix_proc_t process(pmix_rank_t rank) const noexcept {
    pmix_proc_t other = self_;
    other.rank = rank;
    return other;
  }

  decltype(&PMIx_Put) put = function<decltype(&PMIx_Put)>("PMIx_Put");
  decltype(&PMIx_Commit) commit = function<decltype(&PMIx_Commit)>("PMIx_Commit");
  decltype(&PMIx_Fence_nb) fence = function<decltype(&PMIx_Fence_nb)>("PMIx_Fence_nb");
  decltype(&PMIx_Get) get_value = function<decltype(&PMIx_Get)>("PMIx_Get");
  decltype(&PMIx_Get_nb) ask_value = function<decltype(&PMIx_Get_nb)>("PMIx_Get_nb");

 private:
  Pmix() : process_(getpid()) {
    const pmix_status_t status = init_(&self_, nullptr, 0);
    if (status != PMIX_SUCCESS) {
      fail(Status::unsupported, "PMIx cannot find the launcher: ", error_string_(status), kRemedy);
    }
  }

  static void* library() {
    static void* const opened = dlopen("libpmix.so.2", RTLD_NOW | RTLD_LOCAL);
    if (opened == nullptr) fail(Status::unsupported, "PMIx is not there: ", dlerror(), kRemedy);
    return opened;
  }
  template <typename Function>
  static Function function(const char* name) {
    auto* const found = reinterpret_cast<Function>(dlsym(library(), name));
    if (found == nullptr) fail(Status::unsupported, "libpmix.so.2 has no ", name);
    return found;
  }

  decltype(&PMIx_Init) init_ = function<decltype(&PMIx_Init)>("PMIx_Init");
  decltype(&PMIx_Finalize) finalize_ = function<decltype(&PMIx_Finalize)>("PMIx_Finalize");
  decltype(&PMIx_Error_string) error_string_ = function<decltype(&PMIx_Error_string)>("PMIx_Error_string");
  pid_t process_;
  pmix_proc_t self_{};
};

/// An argument of a PMIx function. The header's macros would call functions of the library.
pmix_info_t info_of(const char* key, pmix_data_type_t type) noexcept {
  pmix_info_t info;
  std::memset(&info, 0, sizeof info);
  std::strncpy(info.key, key, sizeof info.key - 1);
  info.value.type = type;
  return info;
}

class PmixStore final : public LauncherStore {
 public:
  PmixStore(double timeout_seconds, const LongWait& wait) : timeout_seconds_(timeout_seconds), wait_(wait) {
    if (stuck) {
      fail(Status::system,
           "PMIx still waits for ranks that did not come before: set MASTER_ADDR and MASTER_PORT to "
           "meet without it");
    }
    const pmix_proc_t job = pmix_.process(PMIX_RANK_WILDCARD);
    pmix_value_t* size = nullptr;
    pmix_.expect(pmix_.get_value(&job, PMIX_JOB_SIZE, nullptr, 0, &size), "tell the number of ranks");
    size_ = static_cast<int>(size->data.uint32);
    std::free(size);
  }

  [[nodiscard]] int rank() const noexcept override { return static_cast<int>(pmix_.self().rank); }
  [[nodiscard]] int size() const noexcept override { return size_; }

  void put(const std::string& key, Bytes blob) override {
    pmix_value_t value;
    std::memset(&value, 0, sizeof value);
    value.type = PMIX_BYTE_OBJECT;
    value.data.bo.bytes = reinterpret_cast<char*>(const_cast<std::byte*>(blob.data()));
    value.data.bo.size = blob.size();
    pmix_.expect(pmix_.put(PMIX_GLOBAL, key.c_str(), &value), "store a value");
    pmix_.expect(pmix_.commit(), "publish a value");
    last_key_ = key;
  }

  void fence() override {
    Reply::Question everyone{pmix_.process(PMIX_RANK_WILDCARD), "", info_of(PMIX_COLLECT_DATA, PMIX_BOOL)};
    everyone.option.value.data.flag = true;
    const auto reply = Reply::to(everyone, [&](const Reply::Question& question, void* context) {
      return pmix_.fence(&question.about, 1, &question.option, 1, Reply::on_done, context);
    });
    const Deadline deadline = Deadline::in(timeout_seconds_);
    for (wait_.begin(); !reply->comes_within(std::min(deadline.remaining_seconds(), kInterruptionSeconds));) {
      if (deadline.expired() || is_interrupted()) break;
      wait_.remind(
          [this] { return sentence("all ", size_, " ranks to make the communicator, by the launcher's PMIx"); });
    }
    const pmix_status_t status = reply->wait(Deadline::in(0));
    if (status != PMIX_ERR_TIMEOUT) return pmix_.expect(status, "wait for all ranks");
    stuck = true;
    expect_no_interruption();
    fail(Status::timeout, missing(), " did not come within ", timeout_seconds_, " s");
  }

  std::vector<std::byte> get(int rank, const std::string& key, std::size_t bytes) override {
    const auto reply = ask(rank, key);
    pmix_.expect(reply->wait(Deadline::in(timeout_seconds_)), "read a value");
    const std::vector<std::byte>& blob = reply->blob();
    if (blob.size() != bytes) fail(Status::system, "PMIx has ", blob.size(), " of ", bytes, " bytes of rank ", rank);
    return blob;
  }
  [[nodiscard]] std::size_t bytes_per_request() const noexcept override { return 0; }

 private:
  [[nodiscard]] std::shared_ptr<Reply> ask(int rank, const std::string& key) const {
    const Reply::Question value{pmix_.process(static_cast<pmix_rank_t>(rank)), key, {}};
    return Reply::to(value, [&](const Reply::Question& question, void* context) {
      return pmix_.ask_value(&question.about, question.key.c_str(), nullptr, 0, Reply::on_value, context);
    });
  }

  /// The ranks whose last value PMIx does not have. Their launcher answers for those that have come.
  [[nodiscard]] std::string missing() const {
    constexpr int kMostAsked = 256;
    constexpr double kAnswerSeconds = 0.5;
    if (size_ > kMostAsked) return sentence("some of ", size_, " ranks");
    std::vector<std::shared_ptr<Reply>> replies;
    for (int rank = 0; rank < size_; ++rank) replies.push_back(ask(rank, last_key_));
    const Deadline deadline = Deadline::in(kAnswerSeconds);
    std::vector<int> ranks;
    for (int rank = 0; rank < size_; ++rank) {
      if (replies[static_cast<std::size_t>(rank)]->wait(deadline) != PMIX_SUCCESS) ranks.push_back(rank);
    }
    return ranks.empty() ? sentence("some of ", size_, " ranks") : some_of(ranks, size_);
  }

  static inline bool stuck = false;  // in a fence; PMIx would count a second one of this process for it
  const Pmix& pmix_ = Pmix::get();
  double timeout_seconds_;
  LongWait wait_;
  int size_ = 0;
  std::string last_key_;
};

}  // namespace

std::unique_ptr<LauncherStore> pmix_store(double timeout_seconds, const LongWait& wait) {
  return std::make_unique<PmixStore>(timeout_seconds, wait);
}
#else
std::unique_ptr<LauncherStore> pmix_store(double /*timeout_seconds*/, const LongWait& /*wait*/) {
  fail(Status::unsupported, "this build does not know PMIx", kRemedy);
}
#endif

}  // namespace gossamer
