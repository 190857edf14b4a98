#include "lib/communicator/unregistered.hpp"

#include <algorithm>
#include <utility>

#include "lib/communicator/communicator.hpp"
#include "lib/plan/sums/lossy_host_sum.hpp"

namespace gossamer {
namespace {

constexpr std::size_t kKept = 8;  // free tensors that wait for a call like their last one

/// The same on all ranks that make the same call, since random streams depend on it.
TensorIdentity identity_of(const Shape& shape, std::string_view codec) {
  return {sentence(shape.count(), " ", name_of(shape.dtype), " by ", codec)};
}

/// For the base class. Where the sums of hosts are compressed, LossyHostSum has the codec; one host compresses nothing.
CodecChoice choice_for(const World& world, const Shape& shape, std::string_view codec,
                       const UnregisteredTensor::Summing& summing) {
  CodecChoice choice = without_memory(make_codec(codec, shape, summing.min_compress));
  if (!summing.compresses_sums || is_uncompressed(*choice.codec)) return choice;
  CodecChoice unused = make_codec("identity", shape);
  if (world.board->group().hosts > 1) unused.spec = choice.spec;
  return unused;
}

/// Null unless the sums of hosts are compressed.
std::unique_ptr<Summation> lossy_sum(const World& world, const Shape& shape, std::string_view codec,
                                     const UnregisteredTensor::Summing& summing) {
  const CodecChoice choice = make_codec(codec, shape, summing.min_compress);
  if (!summing.compresses_sums || world.board->group().hosts == 1 || is_uncompressed(*choice.codec)) return nullptr;
  return std::make_unique<LossyHostSum>(world, shape, choice.spec);
}

}  // namespace

UnregisteredTensor::UnregisteredTensor(const World& world, const Shape& shape, std::string_view codec,
                                       const Summing& summing)
    : UnregisteredTensor(world, shape, codec, summing, choice_for(world, shape, codec, summing)) {}

UnregisteredTensor::UnregisteredTensor(const World& world, const Shape& shape, std::string_view codec,
                                       const Summing& summing, CodecChoice choice)
    : Tensor(world, identity_of(shape, codec), shape, std::move(choice), lossy_sum(world, shape, codec, summing)),
      codec_(codec),
      turns_(summing.turns),
      sums_on_board_(world.board != nullptr && (exact() || summing.compresses_sums)) {}

void UnregisteredTensor::begin(std::uint64_t number) {
  if (progress().calls > 0) reset();
  progress().calls = number;
  number_ = number;
}

Task UnregisteredTensor::sum_ranks(std::byte* data, Op op) {
  if (world().board == nullptr) {
    co_await Tensor::sum_ranks(data, op);
    co_return;
  }
  co_await turns_.take(call(), number_);
  has_turn_ = true;
  try {
    co_await Tensor::sum_ranks(data, op);
  } catch (...) {
    pass_turn();
    throw;
  }
  pass_turn();
}

/// From here on messages do the rest, unless the sum is formed on the board.
void UnregisteredTensor::all_agreed() noexcept {
  if (!sums_on_board_) pass_turn();
}

void UnregisteredTensor::pass_turn() noexcept {
  if (std::exchange(has_turn_, false)) turns_.pass();
}

Tag UnregisteredTensor::next_tag() noexcept {
  return Tag::of_call(static_cast<std::uint32_t>(Tag::kFirstUnregistered + number_ / 63 % Tag::kUnregistered),
                      number_ % 63);
}

Agreement UnregisteredTensor::record_of(Op op) {
  return Agreement::of_unregistered(static_cast<std::uint8_t>(op), shape(), codec_spec());
}

TensorSlot& Communicator::take_unregistered(const Shape& shape, std::string_view codec) {
  expect_working();
  codec = choose_codec(codec, shape);
  std::vector<std::unique_ptr<TensorSlot>> dropped;
  std::unique_lock lock(mutex_);
  const auto place =
      std::ranges::find_if(free_, [&](const TensorSlot* slot) { return slot->unregistered->serves(shape, codec); });
  TensorSlot* slot = nullptr;
  if (place != free_.end()) {
    slot = *place;
    free_.erase(place);
  } else {
    World world = this->world();
    world.board = board_;
    world.shown_bytes = UnregisteredTensor::shown_bytes(size_);
    const UnregisteredTensor::Summing summing{*turns_, config_.min_compress, compresses_sums(std::string(codec))};
    auto tensor = std::make_unique<UnregisteredTensor>(world, shape, codec, summing);
    tensors_.push_back(std::make_unique<TensorSlot>(*this, config_.copies_device_memory));
    slot = tensors_.back().get();
    slot->unregistered = tensor.get();
    slot->tensor = std::move(tensor);
  }
  while (free_.size() > kKept) {
    dropped.push_back(drop(*free_.front()));
    free_.erase(free_.begin());
  }
  slot->unregistered->begin(unregistered_calls_++);
  lock.unlock();
  const auto has_device_memory = [](const auto& each) { return each != nullptr && each->data.allocation(); };
  if (std::ranges::any_of(dropped, has_device_memory)) stream_calls_.while_idle([&] { dropped.clear(); });
  return *slot;
}

void Communicator::release(TensorSlot& slot) {
  const std::lock_guard lock(mutex_);
  free_.push_back(&slot);
}

}  // namespace gossamer
