#pragma once

#include <cstddef>
#include <span>
#include <sstream>
#include <stdexcept>
#include <string>
#include <vector>

#include "gossamer/gossamer.h"

/// The laws that every call keeps, checked between processes through the public C API.
namespace gossamer::laws {

/// Lets the ranks of a test compare their results without the library that they test.
class ForkedRanks {
 public:
  virtual ~ForkedRanks() = default;
  [[nodiscard]] virtual int rank() const noexcept = 0;
  [[nodiscard]] virtual int size() const noexcept = 0;
  /// Copies the `mine` of every rank into `all`, in rank order. All have the same size.
  virtual void all_gather(std::span<const std::byte> mine, std::span<std::byte> all) = 0;
  /// Replaces the values by their sums over the ranks.
  virtual void sum(std::span<double> values) = 0;
  /// Makes a communicator of these ranks.
  virtual goss_status connect(const char* config, goss_comm** comm) = 0;

  template <typename T>
  std::vector<T> gather(const T& mine) {
    std::vector<T> all(static_cast<std::size_t>(size()));
    all_gather(std::as_bytes(std::span(&mine, 1)), std::as_writable_bytes(std::span(all)));
    return all;
  }
};

/// Throws with the parts joined unless `condition` holds.
template <typename... Parts>
void expect(bool condition, const Parts&... parts) {
  if (condition) return;
  std::ostringstream text;
  (text << ... << parts);
  throw std::runtime_error(text.str());
}

inline void ok(goss_status status, const std::string& what) {
  expect(status == GOSS_OK, what, ": ", goss_status_string(status), ": ", goss_last_error());
}

/// A communicator to check, and its name in error messages.
struct Setting {
  ForkedRanks& team;
  goss_comm* comm;
  std::string name;  ///< configuration
};

/// Owns a goss_tensor.
class TensorOf {
 public:
  TensorOf(const Setting& setting, const std::string& name, const std::vector<std::size_t>& dims,
           const std::string& codec, goss_dtype dtype = GOSS_FLOAT32) {
    ok(goss_tensor_create(setting.comm, name.c_str(), dtype, static_cast<int>(dims.size()), dims.data(), codec.c_str(),
                          &tensor_),
       setting.name + ": registering " + name + " for " + codec);
  }
  ~TensorOf() { goss_tensor_destroy(tensor_); }
  TensorOf(const TensorOf&) = delete;
  TensorOf& operator=(const TensorOf&) = delete;
  [[nodiscard]] goss_tensor* get() const noexcept { return tensor_; }

 private:
  goss_tensor* tensor_ = nullptr;
};

/// The input of a rank in a call: normal random numbers that every rank can compute.
std::vector<float> values_of(int rank, int call, std::size_t count);

/// Throws unless all ranks have the same bytes.
void check_agreement(const Setting& setting, std::span<const std::byte> bytes, const std::string& what);

// laws.cpp: agreement and conservation with every codec, and exact sums without one
enum class Extent { whole, reduced };
void check_codecs(const Setting& setting, Extent extent);
void check_codecs_at_once(const Setting& setting);
void check_identity(const Setting& setting, Extent extent);
// calls.cpp: all other calls, and many all-reduces at the same time
/// The tensors have up to 5000 times `scale` elements.
void check_many_in_flight(const Setting& setting, int tensors, std::size_t scale = 1);
void check_broadcasts(const Setting& setting, Extent extent);
/// Mixes new values in each of the first rounds of the graph.
void check_mix(const Setting& setting, std::size_t count, std::uint64_t rounds);
/// Rounds of any gossip method keep the mean and bring the ranks closer together.
void check_rounds(const Setting& setting);
void check_push(const Setting& setting);
/// With staleness=: ranks that push equally often all finish.
void check_pace(const Setting& setting);
/// With mixing=pairwise: exchanges keep the sum of the models.
void check_pairs(const Setting& setting);
/// Reduce-scatters and all-gathers of unequal shards, all in flight together.
void check_shards(const Setting& setting);
void check_pool(const Setting& setting);
void check_barrier(const Setting& setting);
/// The transport is connected to the neighbours only.
void check_connections(const Setting& setting);

/// All-reduces, a few rounds of gossip and the connections, on every topology there is. Returns the exit code.
int run_every_topology(ForkedRanks& team);

/// Every codec, many calls at once and gossip, for so many seconds, but once at least. Returns the exit code.
int run_far(ForkedRanks& team, double seconds);

/// Every kind of call under transport=mpi. With Extent::reduced only one communicator is made, and its tensors are
/// small. Returns the exit code.
int run_over_mpi(ForkedRanks& team, Extent extent);

/// All checks above for all transports and the topologies that suit this number of ranks. With Extent::reduced only one
/// of these gets all checks, the others some. Rank 0 prints what was checked. Returns the exit code.
int run_all(ForkedRanks& team, Extent extent);

}  // namespace gossamer::laws
