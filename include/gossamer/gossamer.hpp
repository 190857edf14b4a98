// Gossamer for C++17 and later: owning handles, exceptions and ranges over the C API (docs/cpp.md).
//
// Each function has the contract of the C function that its comment names (gossamer.h), and throws goss::Error where
// that function returns a failure. An empty `codec` stands for the communicator's codec.
//
// Comm, Tensor, Pool and Request can be moved but not copied, and may be destroyed in any order: a request keeps its
// tensors alive, and a tensor keeps its communicator alive. get() returns the C handle, for the functions that have no
// wrapper.
#ifndef GOSSAMER_GOSSAMER_HPP
#define GOSSAMER_GOSSAMER_HPP

#if __cplusplus < 201703L
#error "gossamer.hpp needs C++17 or later: compile with -std=c++17, or include gossamer.h"
#endif

#include <gossamer/gossamer.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <exception>
#include <iterator>
#include <memory>
#include <stdexcept>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace goss {

// ---- Errors ----

/// A failed call. what() has the words of goss_last_error.
class Error : public std::runtime_error {
 public:
  Error(goss_status status, const std::string& words) : std::runtime_error(words), status_(status) {}

  [[nodiscard]] goss_status status() const noexcept { return status_; }

 private:
  goss_status status_;
};

/// Throws an Error unless the status, which a C function has just returned on this thread, is GOSS_OK.
inline void check(goss_status status) {
  if (status != GOSS_OK) throw Error(status, goss_last_error());
}

// ---- Arrays ----

/// Returns the dtype of float, double, or a signed integer of 32 or 64 bits.
template <typename T>
constexpr goss_dtype dtype_of() noexcept {
  static_assert(!std::is_const_v<T>, "Gossamer works in place: pass data that are not const");
  constexpr bool is_integer = std::is_integral_v<T> && std::is_signed_v<T> && (sizeof(T) == 4 || sizeof(T) == 8);
  static_assert(std::is_same_v<const T, const float> || std::is_same_v<const T, const double> || is_integer,
                "Gossamer takes float, double and signed integers of 32 or 64 bits: convert the values, or name the "
                "dtype by goss::Array(data, count, dtype)");
  if (is_integer) return sizeof(T) == 4 ? GOSS_INT32 : GOSS_INT64;
  return sizeof(T) == 4 ? GOSS_FLOAT32 : GOSS_FLOAT64;
}

namespace detail {

template <typename Range>
using ElementOf = std::remove_pointer_t<decltype(std::data(std::declval<Range&>()))>;

/// Whether the elements outlive the expression. A temporary range qualifies only if it is a view, such as std::span,
/// which shows in that its elements stay writable when the range is const.
template <typename Range>
constexpr bool kElementsLast = std::is_lvalue_reference_v<Range> || !std::is_const_v<ElementOf<const Range>>;

inline std::string elements_in_words(std::size_t count, goss_dtype dtype) {
  constexpr const char* kNames[] = {"float32", "float64", "float16", "bfloat16", "int32", "int64"};
  const auto index = static_cast<std::size_t>(dtype);
  return std::to_string(count) + " elements of " + (index < std::size(kNames) ? kNames[index] : "an unknown dtype");
}

inline const char* spec_or_null(const std::string& codec) noexcept {
  return codec.empty() ? nullptr : codec.c_str();
}

template <typename Save, typename Handle>
std::vector<std::byte> saved_by(Save save, Handle* handle) {
  std::size_t bytes = 0;
  check(save(handle, nullptr, 0, &bytes));
  std::vector<std::byte> state(bytes);
  check(save(handle, state.data(), state.size(), &bytes));
  state.resize(bytes);
  return state;
}

}  // namespace detail

/// The caller's data for a call: a view of elements that follow each other in memory.
class Array {
 public:
  /// Views memory of any dtype, such as 16-bit floats. The memory may be on a CUDA device.
  Array(void* data, std::size_t count, goss_dtype dtype) noexcept : data_(data), count_(count), dtype_(dtype) {}

  template <typename T>
  Array(T* data, std::size_t count) noexcept : Array(data, count, dtype_of<T>()) {}

  /// Views a range in host memory: a std::vector, a std::array, a std::span, a C array or the like. Throws ARGUMENT for
  /// a range with gaps, such as a row of a matrix that is stored by columns.
  template <typename Range, typename = detail::ElementOf<Range>,
            typename = decltype(*std::begin(std::declval<Range&>())),
            typename = std::enable_if_t<detail::kElementsLast<Range>>>
  Array(Range&& range) : Array(std::data(range), static_cast<std::size_t>(std::size(range))) {
    const auto last = static_cast<std::ptrdiff_t>(count_) - 1;
    if (last > 0 && &*std::next(std::begin(range), last) != std::data(range) + last) {
      throw Error(GOSS_ERR_ARGUMENT, "a range of " + detail::elements_in_words(count_, dtype_) +
                                         " has gaps in memory: copy the elements into a vector");
    }
  }

  /// Views the same elements as a row-major matrix, for the codecs that compress matrices: {values, rows, columns}.
  /// Throws ARGUMENT unless the matrix has as many elements.
  template <typename Rows, typename Columns,
            typename = std::enable_if_t<std::is_integral_v<Rows> && std::is_integral_v<Columns>>>
  Array(const Array& elements, Rows rows, Columns columns) : Array(elements) {
    rows_ = static_cast<std::size_t>(rows);
    if (count_ == 0 ? rows == 0 || columns == 0
                    : rows_ > 0 && count_ % rows_ == 0 && count_ / rows_ == static_cast<std::size_t>(columns)) {
      return;
    }
    throw Error(GOSS_ERR_ARGUMENT, detail::elements_in_words(count_, dtype_) + " are no matrix of " +
                                       std::to_string(rows) + " x " + std::to_string(columns));
  }

  /// The same array, which a Comm's calls leave uncompressed. A Tensor has its own codec, and refuses such an array.
  [[nodiscard]] Array exact() const noexcept {
    Array marked = *this;
    marked.is_exact_ = true;
    return marked;
  }

  [[nodiscard]] bool is_exact() const noexcept { return is_exact_; }
  [[nodiscard]] void* data() const noexcept { return data_; }
  [[nodiscard]] std::size_t count() const noexcept { return count_; }
  [[nodiscard]] goss_dtype dtype() const noexcept { return dtype_; }
  /// A vector has one row.
  [[nodiscard]] std::size_t rows() const noexcept { return rows_; }
  [[nodiscard]] std::size_t columns() const noexcept { return rows_ == 0 ? 0 : count_ / rows_; }

 private:
  void* data_;
  std::size_t count_;
  goss_dtype dtype_;
  bool is_exact_ = false;
  std::size_t rows_ = 1;
};

// ---- Requests ----

class Item;

/// A call in flight. The call's data must outlive the request, so declare the data first.
///
/// Destroying a request, or assigning to it, waits for the call and drops the call's error. Only wait() and test()
/// report errors. A request that an exception destroys waits as goss_abandon does.
class [[nodiscard]] Request {
 public:
  /// Makes a request that has ended.
  Request() = default;
  Request(Request&&) noexcept = default;
  Request& operator=(Request&& other) noexcept {
    if (call_ && this != &other) (void)goss_wait(&call_->handle);
    call_ = std::move(other.call_);
    return *this;
  }

  /// goss_wait. Returns at once if the request has ended before.
  void wait() {
    if (call_) check(goss_wait(&call_->handle));
  }

  /// goss_test. Returns whether the call has ended.
  bool test() {
    int done = 1;
    if (call_) check(goss_test(&call_->handle, &done));
    return done != 0;
  }

  /// Returns the sum of the ranks' weights, once a request of iaverage has ended without an error.
  [[nodiscard]] double total_weight() const {
    if (!call_ || !call_->is_average || call_->handle != nullptr) {
      throw Error(GOSS_ERR_ARGUMENT, "total_weight() is for a request of iaverage that has ended: call wait() first");
    }
    return call_->all.weight;
  }

 private:
  friend class Comm;
  friend class Tensor;
  template <typename>
  friend class Pool;
  friend Request iaverage(const std::vector<Item>& items, double weight);

  /// The library keeps the address of `all`, so a call stays in its place when its request moves.
  struct Call {
    Call() = default;
    Call(const Call&) = delete;
    Call& operator=(const Call&) = delete;
    ~Call() { (void)(std::uncaught_exceptions() > exceptions_at_start ? goss_abandon(&handle) : goss_wait(&handle)); }

    std::vector<std::shared_ptr<void>> kept_alive;
    goss_request* handle = nullptr;
    int exceptions_at_start = std::uncaught_exceptions();
    bool is_average = false;
    goss_samples all{};
  };

  explicit Request(std::vector<std::shared_ptr<void>> kept_alive) : call_(std::make_unique<Call>()) {
    call_->kept_alive = std::move(kept_alive);
  }

  std::unique_ptr<Call> call_;
};

// ---- Tensors ----

/// A registered tensor, which Comm::tensor makes. Every call throws ARGUMENT, on this rank alone and before anything is
/// sent, if the data's dtype or number of elements is not the tensor's, or if a matrix has rows of another length.
class Tensor {
 public:
  /// Makes an empty handle, like one that was moved from.
  Tensor() = default;
  Tensor(Tensor&&) noexcept = default;
  Tensor& operator=(Tensor&&) noexcept = default;

  [[nodiscard]] goss_tensor* get() const noexcept { return handle_.get(); }

  /// goss_allreduce and goss_iallreduce.
  void allreduce(Array data, goss_op op) { check(goss_allreduce(get(), fitting(data), op)); }
  Request iallreduce(Array data, goss_op op) {
    Request request({handle_});
    check(goss_iallreduce(get(), fitting(data), op, &request.call_->handle));
    return request;
  }

  /// goss_broadcast and goss_ibroadcast.
  void broadcast(Array data, int root) { check(goss_broadcast(get(), fitting(data), root)); }
  Request ibroadcast(Array data, int root) {
    Request request({handle_});
    check(goss_ibroadcast(get(), fitting(data), root, &request.call_->handle));
    return request;
  }

  /// goss_mix and goss_imix.
  void mix(Array data) { check(goss_mix(get(), fitting(data))); }
  Request imix(Array data) {
    Request request({handle_});
    check(goss_imix(get(), fitting(data), &request.call_->handle));
    return request;
  }

  /// goss_mix_flush and then goss_mix.
  void flush(Array data) {
    void* const model = fitting(data);
    check(goss_mix_flush(get()));
    check(goss_mix(get(), model));
  }

  /// goss_mix_mean.
  void mix_mean(Array model, Array mean) { check(goss_mix_mean(get(), fitting(model), fitting(mean))); }
  void mix_mean(Array model) { mix_mean(model, model); }

  /// goss_mix_moments.
  void mix_moments(Array moments) {
    const goss_dtype dtype = goss_tensor_dtype(get()) == GOSS_FLOAT64 ? GOSS_FLOAT64 : GOSS_FLOAT32;
    check(goss_mix_moments(get(), fitting(moments, dtype)));
  }

  /// goss_tensor_weight.
  [[nodiscard]] double weight() const {
    double found = 1;
    check(goss_tensor_weight(get(), &found));
    return found;
  }

  /// goss_mix_due.
  [[nodiscard]] bool mix_is_due() const {
    int due = 0;
    check(goss_mix_due(get(), &due));
    return due != 0;
  }

  struct MixRanges {
    goss_range read, written, corrected;
  };
  /// goss_mix_ranges.
  [[nodiscard]] MixRanges mix_ranges() const {
    MixRanges ranges{};
    check(goss_mix_ranges(get(), &ranges.read, &ranges.written, &ranges.corrected));
    return ranges;
  }

  /// goss_mix_steps.
  [[nodiscard]] std::uint64_t mix_steps() const {
    std::uint64_t steps = 0;
    check(goss_mix_steps(get(), &steps));
    return steps;
  }

  /// goss_tensor_save.
  [[nodiscard]] std::vector<std::byte> save() const { return detail::saved_by(goss_tensor_save, get()); }

  /// goss_tensor_load.
  void load(const void* state, std::size_t bytes) { check(goss_tensor_load(handle_.get(), state, bytes)); }
  void load(const std::vector<std::byte>& state) { load(state.data(), state.size()); }

  /// goss_tensor_reset.
  void reset() { check(goss_tensor_reset(handle_.get())); }

 private:
  friend class Comm;
  friend class Item;

  Tensor(std::shared_ptr<goss_tensor> handle, std::string name) : handle_(std::move(handle)), name_(std::move(name)) {}

  /// Returns the address of data that fit this tensor.
  [[nodiscard]] void* fitting(Array data) const {
    return fitting(data, static_cast<goss_dtype>(goss_tensor_dtype(get())));
  }
  [[nodiscard]] void* fitting(Array data, goss_dtype dtype) const {
    if (!handle_) throw Error(GOSS_ERR_ARGUMENT, "the tensor is empty or was moved from: make one by Comm::tensor");
    if (data.is_exact()) {
      throw Error(GOSS_ERR_ARGUMENT, "'" + name_ + "' takes no exact() array: give the tensor the codec \"identity\"");
    }
    const std::size_t count = goss_tensor_count(get());
    if (data.dtype() == dtype && data.count() == count) {
      const std::size_t dims[] = {data.rows(), data.columns()};
      if (data.rows() > 1) check(goss_tensor_check_shape(get(), 2, dims));
      return data.data();
    }
    throw Error(GOSS_ERR_ARGUMENT, "'" + name_ + "' has " + detail::elements_in_words(count, dtype) +
                                       ", but the data have " + detail::elements_in_words(data.count(), data.dtype()) +
                                       ": pass the array for which the tensor was registered");
  }

  std::shared_ptr<goss_tensor> handle_;
  std::string name_;
};

// ---- Averages ----

/// A tensor with its data, in the list of an average. A list can serve many calls, as long as the data stay in place.
class Item {
 public:
  Item(Tensor& tensor, Array data) : tensor_(tensor.handle_), data_(tensor.fitting(data)) {}

 private:
  friend double average(const std::vector<Item>& items, double weight);
  friend Request iaverage(const std::vector<Item>& items, double weight);

  /// The items as the C API takes them.
  struct Lists {
    explicit Lists(const std::vector<Item>& items) : count(static_cast<int>(items.size())) {
      tensors.reserve(items.size());
      data.reserve(items.size());
      for (const Item& item : items) {
        tensors.push_back(item.tensor_.get());
        data.push_back(item.data_);
      }
    }

    int count;
    std::vector<goss_tensor*> tensors;
    std::vector<void*> data;
  };

  std::shared_ptr<goss_tensor> tensor_;
  void* data_;
};

/// goss_average. Returns the sum of the ranks' weights.
///
/// Between goss_step_begin and goss_step_end call the C functions instead, since the sum must outlive the step.
inline double average(const std::vector<Item>& items, double weight = 1) {
  const Item::Lists lists(items);
  const goss_samples mine{weight, 0};
  static thread_local goss_samples all{};  // The end of a step writes here.
  check(goss_average(lists.count, lists.tensors.data(), lists.data.data(), &mine, &all));
  return all.weight;
}

/// goss_iaverage. The request has the sum of the ranks' weights.
inline Request iaverage(const std::vector<Item>& items, double weight = 1) {
  std::vector<std::shared_ptr<void>> tensors;
  tensors.reserve(items.size());
  for (const Item& item : items) tensors.push_back(item.tensor_);
  Request request(std::move(tensors));
  Request::Call& call = *request.call_;
  call.is_average = true;
  const goss_samples mine{weight, 0};
  const Item::Lists lists(items);
  check(goss_iaverage(lists.count, lists.tensors.data(), lists.data.data(), &mine, &call.all, &call.handle));
  return request;
}

// ---- Pools ----

template <typename T>
class Pool;

/// goss_pool_attach, for rows of `width` values. The options need no struct_size.
template <typename T>
[[nodiscard]] Pool<T> attach(const std::string& config, std::size_t width = 1, goss_pool_options options = {}) {
  options.struct_size = sizeof options;
  goss_pool* made = nullptr;
  check(goss_pool_attach(config.c_str(), width * sizeof(T), &options, &made));
  return {std::shared_ptr<goss_pool>(made, goss_pool_destroy), width};
}

/// A pool of samples, which Comm::pool or attach makes. A row is a fixed number of values of the type T, such as one
/// struct or some floats. The ranges are vectors, arrays or spans with the values of whole rows.
template <typename T>
class Pool {
  static_assert(std::is_trivially_copyable_v<T>, "rows travel as bytes: take numbers, or a struct of numbers");

 public:
  /// Makes an empty handle, like one that was moved from.
  Pool() = default;
  Pool(Pool&&) noexcept = default;
  Pool& operator=(Pool&&) noexcept = default;

  [[nodiscard]] goss_pool* get() const noexcept { return handle_.get(); }

  /// goss_pool_add.
  template <typename Range>
  void add(const Range& rows) {
    const T* const first = std::data(rows);
    check(goss_pool_add(get(), first, rows_in(rows)));
  }

  /// goss_pool_deal and goss_pool_ideal.
  void deal() { check(goss_pool_deal(get())); }
  Request ideal() {
    Request request({handle_});
    check(goss_pool_ideal(get(), &request.call_->handle));
    return request;
  }

  /// goss_pool_wait. Returns false if nothing new is there, and nothing can come.
  bool wait(double seconds = -1) {
    int has_more = 0;
    check(goss_pool_wait(get(), seconds, &has_more));
    return has_more != 0;
  }

  /// goss_pool_finish and goss_pool_query.
  void finish() { check(goss_pool_finish(get())); }
  [[nodiscard]] goss_pool_info query() const {
    goss_pool_info info{};
    info.struct_size = sizeof info;
    check(goss_pool_query(get(), &info));
    return info;
  }

  /// goss_pool_publish and goss_pool_fetch, for a range of any numbers. fetch returns whether a model was new.
  template <typename Range>
  void publish(const Range& model) {
    check(goss_pool_publish(get(), std::data(model), bytes_in(model)));
  }
  template <typename Range>
  bool fetch(Range& model) {
    int is_new = 0;
    check(goss_pool_fetch(get(), std::data(model), bytes_in(model), &is_new));
    return is_new != 0;
  }

  /// goss_pool_count.
  [[nodiscard]] std::size_t count() const noexcept { return goss_pool_count(get()); }

  /// goss_pool_draw.
  [[nodiscard]] std::vector<T> draw(std::size_t count) {
    std::vector<T> rows(count * width_);
    check(goss_pool_draw(get(), rows.data(), rows.size() / width_));
    return rows;
  }

  /// goss_pool_take, by default of all rows. Returns the rows, and the rank of each row's giver.
  [[nodiscard]] std::pair<std::vector<T>, std::vector<int>> take(std::size_t at_most = SIZE_MAX) {
    std::vector<int> ranks(std::min(at_most, count()));
    std::vector<T> rows(ranks.size() * width_);
    std::size_t taken = 0;
    check(goss_pool_take(get(), rows.data(), ranks.size(), ranks.data(), &taken));
    rows.resize(taken * width_);  // Another thread may have taken some.
    ranks.resize(taken);
    return {std::move(rows), std::move(ranks)};
  }

  /// goss_pool_save.
  [[nodiscard]] std::vector<std::byte> save() const { return detail::saved_by(goss_pool_save, get()); }

  /// goss_pool_load.
  void load(const std::vector<std::byte>& states) { check(goss_pool_load(get(), states.data(), states.size())); }

 private:
  friend class Comm;
  template <typename Value>
  friend Pool<Value> attach(const std::string& config, std::size_t width, goss_pool_options options);

  Pool(std::shared_ptr<goss_pool> handle, std::size_t width) : handle_(std::move(handle)), width_(width) {}

  template <typename Range>
  static std::size_t bytes_in(const Range& model) {
    static_assert(std::is_trivially_copyable_v<std::remove_reference_t<decltype(*std::data(model))>>,
                  "a model travels as bytes: pack its layers into one range of numbers");
    return static_cast<std::size_t>(std::size(model)) * sizeof *std::data(model);
  }
  template <typename Range>
  [[nodiscard]] std::size_t rows_in(const Range& rows) const {
    const auto values = static_cast<std::size_t>(std::size(rows));
    if (values % width_ == 0) return values / width_;
    throw Error(GOSS_ERR_ARGUMENT,
                std::to_string(values) + " values are no whole rows of " + std::to_string(width_) + " values");
  }

  std::shared_ptr<goss_pool> handle_;
  std::size_t width_ = 1;
};

// ---- Communicators ----

/// goss_config_for_gossip.
[[nodiscard]] inline std::string gossip_config(const std::string& config = "") {
  std::vector<char> text(config.size() + 100);
  check(goss_config_for_gossip(config.c_str(), text.data(), text.size()));
  return text.data();
}

/// What Comm::tensors registers. `dims` are in row-major order.
struct TensorDescriptor {
  std::string name;
  goss_dtype dtype;
  std::vector<std::size_t> dims;
  std::string codec = {};
};

namespace detail {

/// Whether goss_comm_create_mpi takes this type. The compiler looks that function up only where a program passes an
/// MPI_Comm, and finds it by its argument goss_comm**. So this header needs no MPI, and includes may have any order.
template <typename T, typename = void>
inline constexpr bool kIsMpiComm = false;
template <typename T>
inline constexpr bool
    kIsMpiComm<T, std::void_t<decltype(goss_comm_create_mpi(std::declval<T>(), "", std::declval<goss_comm**>()))>> =
        true;

}  // namespace detail

/// A communicator. It may be destroyed after MPI_Finalize.
class Comm {
 public:
  /// goss_comm_create_mpi. The program must include <gossamer/gossamer_mpi.h>, too.
  template <typename MpiComm, typename = std::enable_if_t<std::is_scalar_v<MpiComm>>>
  explicit Comm(MpiComm mpi_comm, const std::string& config = "") {
    static_assert(detail::kIsMpiComm<MpiComm>,
                  "pass an MPI_Comm and include <gossamer/gossamer_mpi.h>, or call goss::Comm::from_env without MPI. "
                  "For a goss_comm* call goss::Comm::adopt or goss::Comm::borrow");
    goss_comm* made = nullptr;
    check(goss_comm_create_mpi(mpi_comm, config.c_str(), &made));
    handle_.reset(made, goss_comm_destroy);
  }

  /// goss_comm_create.
  explicit Comm(const goss_bootstrap& bootstrap, const std::string& config = "") {
    goss_comm* made = nullptr;
    check(goss_comm_create(&bootstrap, config.c_str(), &made));
    handle_.reset(made, goss_comm_destroy);
  }

  /// goss_comm_create_env.
  [[nodiscard]] static Comm from_env(const std::string& config = "") {
    goss_comm* made = nullptr;
    check(goss_comm_create_env(config.c_str(), &made));
    return adopt(made);
  }

  /// Takes over a communicator that C or Fortran has made. The result destroys that communicator, so the caller must
  /// not. Throws ARGUMENT for a null pointer.
  [[nodiscard]] static Comm adopt(goss_comm* made) { return holding(made, goss_comm_destroy); }

  /// Uses a communicator that stays its owner's. The owner may destroy it only after the result, and after the tensors
  /// and requests that were made from the result. Throws ARGUMENT for a null pointer.
  [[nodiscard]] static Comm borrow(goss_comm* made) {
    return holding(made, [](goss_comm* /*made*/) {});
  }

  /// Makes an empty handle, like one that was moved from.
  Comm() = default;
  Comm(Comm&&) noexcept = default;
  Comm& operator=(Comm&&) noexcept = default;

  [[nodiscard]] goss_comm* get() const noexcept { return handle_.get(); }
  [[nodiscard]] int rank() const noexcept { return goss_comm_rank(get()); }
  [[nodiscard]] int size() const noexcept { return goss_comm_size(get()); }

  /// goss_tensor_create.
  [[nodiscard]] Tensor tensor(const std::string& name, goss_dtype dtype, const std::vector<std::size_t>& dims,
                              const std::string& codec = "") const {
    goss_tensor* made = nullptr;
    check(goss_tensor_create(get(), name.c_str(), dtype, static_cast<int>(dims.size()), dims.data(),
                             detail::spec_or_null(codec), &made));
    return owning(made, name);
  }

  /// goss_tensor_create_all.
  [[nodiscard]] std::vector<Tensor> tensors(const std::vector<TensorDescriptor>& wanted) const {
    std::vector<goss_tensor_descriptor> descriptors;
    for (const TensorDescriptor& each : wanted) {
      descriptors.push_back({sizeof(goss_tensor_descriptor), each.name.c_str(), each.dtype,
                             static_cast<int>(each.dims.size()), each.dims.data(), detail::spec_or_null(each.codec)});
    }
    std::vector<goss_tensor*> made(wanted.size());
    check(goss_tensor_create_all(get(), static_cast<int>(made.size()), descriptors.data(), made.data()));
    std::vector<Tensor> owned;
    for (std::size_t i = 0; i < made.size(); ++i) owned.push_back(owning(made[i], wanted[i].name));
    return owned;
  }

  /// goss_tensor_create_packed. `sides` has the rows and the columns of each array.
  [[nodiscard]] Tensor packed_tensor(const std::string& name, goss_dtype dtype,
                                     const std::vector<std::pair<std::size_t, std::size_t>>& sides,
                                     const std::string& codec = "") const {
    std::vector<std::size_t> flat;
    for (const auto& [rows, columns] : sides) flat.insert(flat.end(), {rows, columns});
    goss_tensor* made = nullptr;
    check(goss_tensor_create_packed(get(), name.c_str(), dtype, static_cast<int>(sides.size()), flat.data(),
                                    detail::spec_or_null(codec), &made));
    return owning(made, name);
  }

  /// goss_pool_create, for rows of `width` values.
  template <typename T>
  [[nodiscard]] Pool<T> pool(std::size_t capacity, std::size_t width = 1, goss_keep keep = GOSS_KEEP_UNIFORM) const {
    goss_pool_options options{};
    options.keep = keep;
    return pool<T>(capacity, width, options);
  }
  /// goss_pool_create_with. The options need no struct_size.
  template <typename T, typename Options, typename = std::enable_if_t<std::is_same_v<Options, goss_pool_options>>>
  [[nodiscard]] Pool<T> pool(std::size_t capacity, std::size_t width, Options options) const {
    options.struct_size = sizeof options;
    goss_pool* made = nullptr;
    check(goss_pool_create_with(get(), width * sizeof(T), capacity, &options, &made));
    return {std::shared_ptr<goss_pool>(made, [kept_alive = handle_](goss_pool* each) { goss_pool_destroy(each); }),
            width};
  }

  /// goss_allreduce_arrays. Returns the sum of the ranks' weights and the weighted mean of their losses.
  /// Within a member's step it returns NaN, since only the end of the step knows them: use the next form there.
  goss_samples allreduce_arrays(const std::vector<Array>& arrays, goss_op op, double weight = 1, double loss = 0,
                                int model = 0) const {
    static thread_local goss_samples all{};  // The end of a step writes here.
    allreduce_arrays(arrays, op, goss_samples{weight, loss}, all, model);
    return all;
  }
  void allreduce_arrays(const std::vector<Array>& arrays, goss_op op, const goss_samples& mine, goss_samples& all,
                        int model = 0) const {
    const std::vector<goss_array> entries = entries_of(arrays);
    check(goss_allreduce_arrays(get(), model, static_cast<int>(entries.size()), entries.data(), op, &mine, &all));
  }

  /// goss_tensors_of_arrays.
  [[nodiscard]] std::vector<Tensor> tensors_of_arrays(const std::vector<Array>& arrays, int model = 0) const {
    std::vector<goss_tensor*> found(arrays.size());
    const std::vector<goss_array> entries = entries_of(arrays);
    check(goss_tensors_of_arrays(get(), model, static_cast<int>(entries.size()), entries.data(), found.data()));
    std::vector<Tensor> shared;
    shared.reserve(found.size());
    for (goss_tensor* const tensor : found) {
      shared.push_back(Tensor({handle_, tensor}, "array " + std::to_string(shared.size())));
    }
    return shared;
  }

  /// goss_free_lists. The model's tensors from tensors_of_arrays() may then only be destroyed.
  void free_lists(int model = 0) const { check(goss_free_lists(get(), model)); }

  /// goss_comm_allreduce and goss_comm_iallreduce, in place. The codec "" is the communicator's.
  void allreduce(Array data, goss_op op, const std::string& codec = "identity") const {
    check(goss_comm_allreduce(get(), data.data(), data.data(), data.count(), data.dtype(), op, spec_for(data, codec)));
  }
  Request iallreduce(Array data, goss_op op, const std::string& codec = "identity") const {
    Request request({handle_});
    check(goss_comm_iallreduce(get(), data.data(), data.data(), data.count(), data.dtype(), op, spec_for(data, codec),
                               &request.call_->handle));
    return request;
  }

  /// Returns the sum, mean, minimum or maximum of one number of each rank, uncompressed.
  template <typename Number, typename = std::enable_if_t<std::is_arithmetic_v<Number>>>
  [[nodiscard]] Number allreduce(Number value, goss_op op) const {
    if constexpr (std::is_unsigned_v<Number> && sizeof(Number) >= sizeof(int)) {
      // Unsigned numbers have the sums of signed numbers, and also their order if the highest bit is flipped.
      const Number flip = op == GOSS_MIN || op == GOSS_MAX ? ~(~Number{0} >> 1) : 0;
      return static_cast<Number>(allreduce(static_cast<std::make_signed_t<Number>>(value ^ flip), op)) ^ flip;
    } else {
      allreduce(Array(&value, 1), op);
      return value;
    }
  }

  /// goss_comm_broadcast.
  void broadcast(void* data, std::size_t bytes, int root) const {
    check(goss_comm_broadcast(get(), data, bytes, root));
  }

  /// goss_mix_dropped.
  [[nodiscard]] bool mix_dropped() const {
    int dropped = 0;
    check(goss_mix_dropped(get(), &dropped));
    return dropped != 0;
  }

  /// goss_barrier.
  void barrier() const { check(goss_barrier(get())); }

  /// goss_comm_stats.
  [[nodiscard]] goss_stats stats() const {
    goss_stats sums{};
    sums.struct_size = sizeof sums;
    check(goss_comm_stats(get(), &sums));
    return sums;
  }

  /// goss_comm_report.
  [[nodiscard]] std::string report(goss_format format = GOSS_TEXT) const {
    std::vector<char> text(GOSS_REPORT_BYTES);
    check(goss_comm_report(get(), format, text.data(), text.size()));
    return text.data();
  }

 private:
  static Comm holding(goss_comm* made, void (*end)(goss_comm*)) {
    if (made == nullptr) throw Error(GOSS_ERR_ARGUMENT, "the communicator is null: make it first by goss_comm_create");
    Comm comm;
    comm.handle_.reset(made, end);
    return comm;
  }

  static const char* spec_for(const Array& data, const std::string& codec) noexcept {
    return data.is_exact() ? "identity" : codec.c_str();
  }

  static std::vector<goss_array> entries_of(const std::vector<Array>& arrays) {
    std::vector<goss_array> entries;
    entries.reserve(arrays.size());
    for (const Array& each : arrays) {
      const goss_array_mode mode = each.is_exact() ? GOSS_ARRAY_EXACT : GOSS_ARRAY_BY_CODEC;
      entries.push_back({each.data(), each.dtype(), each.rows(), each.columns(), mode});
    }
    return entries;
  }

  [[nodiscard]] Tensor owning(goss_tensor* made, const std::string& name) const {
    const auto destroy = [kept_alive = handle_](goss_tensor* tensor) { goss_tensor_destroy(tensor); };
    return {std::shared_ptr<goss_tensor>(made, destroy), name};
  }

  std::shared_ptr<goss_comm> handle_;
};

}  // namespace goss

#endif
