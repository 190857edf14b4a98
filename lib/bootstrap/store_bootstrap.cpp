#include <algorithm>
#include <atomic>
#include <utility>

#include "base/blob.hpp"
#include "lib/bootstrap/launcher_store.hpp"

namespace gossamer {
namespace {

class StoreBootstrap final : public Bootstrap {
 public:
  explicit StoreBootstrap(std::unique_ptr<LauncherStore> store) : store_(std::move(store)) {}
  [[nodiscard]] int rank() const noexcept override { return store_->rank(); }
  [[nodiscard]] int size() const noexcept override { return store_->size(); }
  std::vector<std::byte> allgather(Bytes mine) override;

 private:
  static std::string new_key();
  [[nodiscard]] int ranks_of_bundle(std::size_t bytes) const noexcept;
  std::vector<std::byte> get_blobs(const std::string& key, int first, int end, std::size_t bytes);

  std::unique_ptr<LauncherStore> store_;
};

std::vector<std::byte> StoreBootstrap::allgather(Bytes mine) {
  const std::string key = new_key();
  store_->put(key, mine);
  store_->fence();
  const int step = ranks_of_bundle(mine.size());
  if (step == 1) return get_blobs(key, 0, size(), mine.size());

  // The first rank of each bundle joins its blobs, and all ranks read the bundles.
  const std::string bundles = new_key();
  const auto end_of = [&](int first) { return std::min(first + step, size()); };
  if (rank() % step == 0) store_->put(bundles, get_blobs(key, rank(), end_of(rank()), mine.size()));
  store_->fence();
  std::vector<std::byte> all;
  for (int first = 0; first < size(); first += step) {
    const auto ranks = static_cast<std::size_t>(end_of(first) - first);
    append_bytes(all, store_->get(first, bundles, ranks * mine.size()));
  }
  return all;
}

std::string StoreBootstrap::new_key() {
  // Order of memory: this count publishes no data, and needs no order.
  static std::atomic<unsigned> keys{0};  // of this process: a key can be used only once
  return sentence("gossamer.", keys++);
}

/// Returns how many blobs of this size are read by one request. Bundles cost a second fence, which pays only among
/// many ranks.
int StoreBootstrap::ranks_of_bundle(std::size_t bytes) const noexcept {
  constexpr int kFewRanks = 48;
  constexpr std::size_t kMost = 64;  // All ranks wait while one rank reads so many blobs.
  if (size() <= kFewRanks || bytes == 0) return 1;
  return static_cast<int>(std::clamp<std::size_t>(store_->bytes_per_request() / bytes, 1, kMost));
}

std::vector<std::byte> StoreBootstrap::get_blobs(const std::string& key, int first, int end, std::size_t bytes) {
  std::vector<std::byte> blobs;
  for (int other = first; other < end; ++other) append_bytes(blobs, store_->get(other, key, bytes));
  return blobs;
}

}  // namespace

std::unique_ptr<Bootstrap> store_bootstrap(std::unique_ptr<LauncherStore> store) {
  return std::make_unique<StoreBootstrap>(std::move(store));
}

}  // namespace gossamer
