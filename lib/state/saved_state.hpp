#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "base/bytes.hpp"
#include "base/dtype.hpp"
#include "base/function_ref.hpp"
#include "lib/gossip/asynchronous/asynchronous.hpp"
#include "lib/state/element_range.hpp"
#include "lib/state/tensor_state.hpp"

namespace gossamer {

/// By what a tensor's saved states are known.
struct StateOwner {
  std::string_view name;
  const Shape& shape;
  std::string_view codec;  ///< the spec
  /// The tensor is summed as a part of this vector, from element `first` on; null: by itself.
  const Shape* vector = nullptr;
  std::uint64_t first = 0;

  /// The shape of what ranks sum.
  [[nodiscard]] const Shape& summed() const noexcept { return vector != nullptr ? *vector : shape; }
};

/// The bytes that goss_tensor_save writes. They are released data: every later version opens them. A new layout gets
/// another number at the end of `magic`.
class SavedState {
 public:
  struct Header {
    static constexpr std::uint64_t kMagic = 0x34525354'53534f47ULL;          // "GOSSTSR4"
    static constexpr std::uint64_t kWithoutOrigin = 0x33525354'53534f47ULL;  // "GOSSTSR3"

    std::uint64_t magic = kMagic;
    std::uint64_t owner = 0;  ///< hash of StateOwner
    std::uint64_t calls = 0;
    Measured measured;
    std::uint32_t dense = 0;
    std::uint64_t mixes = 0;
    std::uint64_t rounds = 0;
    Asynchronous::State mailbox;
    std::uint64_t residual_count = 0;  ///< floats
    std::uint64_t codec_count = 0;     ///< floats
    std::uint64_t gossip_count = 0;    ///< floats
    std::uint32_t gossip = 0;          ///< see Gossip::state_fingerprint()
    std::uint32_t positions = 0;       ///< see Gossip::positions(); 0 in the states of earlier versions
  };
  static_assert(sizeof(Header) == 104, "states are saved without padding");

  /// Error feedback of the sums. `exact`: the tensor went uncompressed, which needs none.
  enum class Feedback : std::uint32_t { off, on, exact };

  /// Which rank has saved the state, and what it did in the tensor's sums.
  struct Origin {
    std::int32_t rank = 0;                  ///< or the one whose state it had loaded, if no all-reduce came between
    std::int32_t ranks = 0;                 ///< 0: the state does not say, nor who `rank` is
    std::uint64_t placement = 0;            ///< hash of which ranks sum together
    ElementRange share;                     ///< of the tensor, that the rank's codec compressed
    std::uint64_t layout = 0;               ///< hash of TensorCodec::name(); 0: the codec's memory is of no use
    std::uint32_t grouped : 1 = 0;          ///< 1: the codec compressed sums of several ranks
    std::uint32_t residual_ranks : 31 = 0;  ///< see TensorState::residual_ranks; 0: the residual is one of `ranks`
    Feedback feedback = Feedback::off;
    std::uint64_t outer = 0;  ///< hash of the outer optimiser, whose memory is the last of gossip's; 0: none
  };
  static_assert(sizeof(Origin) == 56, "states are saved without padding");

  /// Reads a state, which must outlive this object. `tensor`: its name, for the error: throws `corrupt` if the bytes
  /// are not a whole state.
  SavedState(Bytes bytes, std::string_view tensor);
  /// Refers to the floats of a snapshot, which must outlive this object. Such a state has no checksum.
  SavedState(const Header& header, const Origin& origin, const Snapshot& snapshot);

  /// Where the state comes from; nothing if it is not one of this tensor.
  [[nodiscard]] std::optional<Origin> origin_for(const StateOwner& owner) const;

  [[nodiscard]] const Header& header() const noexcept { return header_; }
  // Floats, perhaps not aligned.
  [[nodiscard]] Bytes residual() const noexcept { return residual_; }
  [[nodiscard]] Bytes codec() const noexcept { return codec_; }
  [[nodiscard]] Bytes gossip() const noexcept { return gossip_; }
  /// Tells the state from others.
  [[nodiscard]] std::uint64_t checksum() const noexcept { return checksum_; }

  /// Refers to these floats as gossip's memory. They must outlive this object.
  void set_gossip(Bytes floats) noexcept {
    gossip_ = floats;
    header_.gossip_count = floats.size() / sizeof(float);
  }
  /// The same state for a newcomer: without the residual, and with `gossip` as gossip's memory.
  /// Not for states without an origin.
  [[nodiscard]] std::vector<std::byte> for_newcomer(Bytes gossip) const;

  /// Of a state with so many floats.
  static std::size_t bytes_for(std::size_t floats) noexcept {
    return sizeof(Header) + sizeof(Origin) + floats * sizeof(float) + sizeof(std::uint64_t);
  }
  /// Writes a state. `put_floats` appends the residual, the codec's memory and gossip's memory.
  static void write(MutableBytes out, const Header& header, const Origin& origin,
                    FunctionRef<void(ByteWriter&)> put_floats);
  static std::uint64_t fingerprint(const StateOwner& owner);

 private:
  Header header_;
  std::optional<Origin> origin_;
  Bytes residual_;
  Bytes codec_;
  Bytes gossip_;
  std::uint64_t checksum_ = 0;
};

/// FNV-1a over words of 8 bytes: fast enough for a residual, and good enough to detect a file that was cut short.
std::uint64_t checksum_of(Bytes bytes) noexcept;

/// A codec's spec without ef= and dense_calls=. These do not change what a state means: the state itself tells whether
/// it has a residual, and how many calls went uncompressed.
std::string spec_in_states(std::string_view codec);

/// For states without an origin: finds it by the hash of their owner, which also has the share. Nothing if the state is
/// not one of this tensor.
std::optional<SavedState::Origin> infer_origin(const SavedState::Header& header, const StateOwner& owner);

}  // namespace gossamer
