// How often ranks ask their launcher's store.
#include <doctest/doctest.h>

#include <barrier>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "lib/bootstrap/launcher_store.hpp"
#include "tests/support/env_ranks.hpp"
#include "tests/support/run_ranks.hpp"

namespace gossamer::test::store_bootstrap_test {
namespace {

constexpr std::size_t kRequestBytes = 448;

struct SharedValues {
  explicit SharedValues(int ranks) : size(ranks), fence(ranks) {}
  int size;
  std::barrier<> fence;
  std::mutex mutex;
  std::map<std::pair<int, int>, std::vector<std::byte>> values;  // by the number of fences before, and by rank
};

/// Keys are counted by the process, and so differ between ranks that are threads. This store goes by fences instead.
class CountingStore final : public LauncherStore {
 public:
  CountingStore(SharedValues& shared, int rank, std::size_t& requests)
      : shared_(shared), rank_(rank), requests_(requests) {}
  [[nodiscard]] int rank() const noexcept override { return rank_; }
  [[nodiscard]] int size() const noexcept override { return shared_.size; }
  [[nodiscard]] std::size_t bytes_per_request() const noexcept override { return kRequestBytes; }

  void put(const std::string& /*key*/, Bytes blob) override {
    const std::lock_guard lock(shared_.mutex);
    shared_.values[{fences_, rank_}].assign(blob.begin(), blob.end());
  }
  void fence() override {
    shared_.fence.arrive_and_wait();
    ++fences_;
  }
  std::vector<std::byte> get(int rank, const std::string& /*key*/, std::size_t bytes) override {
    requests_ += (bytes + kRequestBytes - 1) / kRequestBytes;
    const std::lock_guard lock(shared_.mutex);
    std::vector<std::byte> blob = shared_.values.at({fences_ - 1, rank});
    expect(blob.size() == bytes, "rank ", rank, " has put ", blob.size(), " bytes, not ", bytes);
    return blob;
  }

 private:
  SharedValues& shared_;
  int rank_;
  std::size_t& requests_;
  int fences_ = 0;
};

}  // namespace

TEST_CASE("by a launcher's store every rank gets all blobs, and among many ranks asks far less than once for each") {
  for (const int ranks : {5, 49, 100}) {
    CAPTURE(ranks);
    SharedValues shared(ranks);
    run_ranks(ranks, [&](int rank) {
      std::size_t requests = 0;
      const auto bootstrap = store_bootstrap(std::make_unique<CountingStore>(shared, rank, requests));
      expect(exchange_twice(*bootstrap, 40) == "ok", "short blobs differ");
      // Eleven blobs of 40 bytes fit into a request. In each exchange a rank joins one bundle at most, and reads all.
      const std::size_t most = 2 * (11 + (static_cast<std::size_t>(ranks) + 10) / 11);
      expect(requests <= most, requests, " requests");
      for (const std::size_t bytes : {0, 1, 224, 225, 1000}) {
        expect(exchange_twice(*bootstrap, bytes) == "ok", "blobs of ", bytes, " bytes differ");
      }
    });
  }
}

}  // namespace gossamer::test::store_bootstrap_test
