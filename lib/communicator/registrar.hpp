#pragma once

#include <atomic>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "lib/communicator/registration.hpp"
#include "lib/tensor/tensor.hpp"

namespace gossamer {

/// All-reduces without a tensor can use the same plan if they agree in these fields.
struct UnregisteredKind {
  DType dtype;
  std::size_t count;
  std::string_view codec;
  Reduction reduction = Reduction::sum;
};

/// Makes the tensors of one team: it keeps their names apart, and chooses their codecs, boards and buckets. Any thread
/// may call the member functions.
class Registrar {
 public:
  using Tensors = std::vector<std::unique_ptr<Tensor>>;

  /// Collective. The team must outlive this object.
  explicit Registrar(const Team& team);

  /// Throws `argument` if the name is empty or in use. make_tensors() takes the names that have not been taken yet,
  /// and frees all names if it throws.
  void take_name(Registration& wanted);
  void free_name(const std::string& name);
  /// Forgets the buckets of a list of arrays. A bucket then ends with its last tensor.
  void free_buckets(const ArrayPlace& list);
  /// Collective. Makes all tensors or, if it throws, none. `are_alike` says that the ranks need not compare their
  /// tensors.
  Tensors make_tensors(TeamCall& call, std::span<Registration> wanted, bool are_alike = false);
  /// The same without the other ranks, and so without boards.
  Tensors make_alone(std::span<Registration> wanted);

  /// Makes a tensor for all-reduces without a registered tensor. Throws `argument` for a wrong codec.
  std::unique_ptr<Tensor> make_unregistered(const UnregisteredKind& kind);
  /// Numbers these all-reduces. All ranks must make them in the same order.
  std::uint64_t next_unregistered() noexcept { return unregistered_calls_.fetch_add(1, std::memory_order_relaxed); }

 private:
  [[nodiscard]] std::vector<std::string> names_of(const std::string& name) const;
  void add_name(const std::string& name);
  Tensors freeing_names_on_error(std::span<Registration> wanted, FunctionRef<Tensors()> make);
  Tensors make_each(std::span<Registration> wanted, std::vector<std::shared_ptr<HostBoard>> boards);
  void prepare(Registration& wanted);
  [[nodiscard]] bool belongs_in_bucket(const Registration& wanted, const std::string& codec) const;
  void join_bucket(const PlanSpec& spec, const std::optional<ArrayPlace>& array, Tensor::Role& role);
  std::unique_ptr<Tensor> make_tensor(Registration& wanted, std::shared_ptr<HostBoard> board);

  const Team& team_;
  std::shared_ptr<HostBoard> unregistered_board_;  // It is null where ranks share no memory.
  Turns turns_;                                    // Calls take these turns on that board.
  std::shared_ptr<CommonSlots> common_slots_;      // Only full hosts use them.
  // Order of memory: this count is relaxed, since it publishes no data. The program orders its calls itself.
  std::atomic<std::uint64_t> unregistered_calls_ = 0;

  std::mutex mutex_;                                        // This mutex guards the next fields.
  std::map<std::uint32_t, std::string> names_;              // The key is the tensor's id in tags.
  std::map<std::uint32_t, std::uint64_t> generations_;      // This map counts the registrations of each id.
  std::map<std::string, std::shared_ptr<Bucket>> buckets_;  // The key is the bucket's name.
};

}  // namespace gossamer
