#pragma once

#include <memory>
#include <vector>

#include "lib/gossip/mixer.hpp"
#include "lib/gossip/payload_stream.hpp"
#include "lib/gossip/registry.hpp"
#include "lib/gossip/saved_value.hpp"

namespace gossamer {

/// The common part of methods in which each round a rank compresses one vector with the tensor's codec and sends the
/// same payloads to all its neighbours. A method says which vector (compute_vector()) and what becomes of the chunks
/// that ranks have sent each other (sent(), received()).
///
/// With `Sends::scaled_payloads` each message carries the factor α = <v, Q(v)>/‖Q(v)‖² by which receivers multiply
/// Q(v). The factor makes every codec a contraction, ‖v − αQ(v)‖² = ‖v‖² − <v, Q(v)>²/‖Q(v)‖², unbiased codecs and bare
/// signs, too.
class CompressingMixer : public Mixer {
 public:
  enum class Sends {
    scaled_payloads,
    payloads_or_values,  ///< payloads as the codec makes them, or the uncompressed vector, see send_uncompressed()
  };

  CompressingMixer(const MixerSetup& setup, Sends sends);

  [[nodiscard]] std::size_t messages() const noexcept final { return streams().own->messages(); }
  [[nodiscard]] std::size_t capacity() const noexcept final;
  void begin(const GossipRound& round) final;
  Bytes encode(std::size_t message, MutableBytes slot) final;
  void receive(std::size_t message, std::span<const Bytes> payloads) final;
  [[nodiscard]] std::vector<Memory> state() final;
  [[nodiscard]] bool learns_from_neighbours() const noexcept final { return !codec_streams_.senders.empty(); }
  [[nodiscard]] std::size_t memory_bytes() const noexcept override;

 protected:
  /// A chunk of a rank's vector as its receivers decode it, from one message.
  class DecodedChunk {
   public:
    DecodedChunk(PayloadStream& stream, std::size_t message, float scale) noexcept
        : stream_(stream), first_(stream.first(message)), count_(stream.count(message)), scale_(scale) {}
    /// Adds weight · the decoded values to the elements of `vector` that the chunk stands for.
    void add(double weight, std::span<float> vector) const {
      if (scale_ != 0) stream_.add(static_cast<float>(weight * static_cast<double>(scale_)), elements_of(vector));
    }
    /// The elements of `vector` that the chunk stands for.
    [[nodiscard]] std::span<float> elements_of(std::span<float> vector) const noexcept {
      return vector.subspan(first_, count_);
    }
    /// The number of the chunk's first element.
    [[nodiscard]] std::size_t first() const noexcept { return first_; }

   private:
    friend class CompressingMixer;

    PayloadStream& stream_;
    std::size_t first_;
    std::size_t count_;
    float scale_;
  };

  /// At the start of every round.
  virtual void prepare() {}
  /// After prepare(), unless this rank's model has NaN or Inf: writes into vector() what is to be compressed.
  virtual void compute_vector() = 0;
  /// This rank has encoded a chunk for its neighbours; vector() still has the codec's input.
  virtual void sent(const DecodedChunk& own) = 0;
  /// An in-neighbour's chunk has arrived.
  virtual void received(const Edge& from, const DecodedChunk& theirs) = 0;
  /// The chunk of a failed in-neighbour, `count` elements from `first` on, will not arrive.
  virtual void missed(const Edge& /*from*/, std::size_t /*first*/, std::size_t /*count*/) {}
  /// With scaled payloads, for each chunk v sent: ‖v‖², and what its receivers get of that, ‖αQ(v)‖².
  virtual void measured(double /*input*/, double /*kept*/) {}

  /// This rank's model.
  [[nodiscard]] std::span<float> model() const noexcept { return round().data.floats(); }
  [[nodiscard]] std::span<float> vector() noexcept { return vector_; }
  /// With scaled payloads: the chunk's values, which stay until the next message.
  [[nodiscard]] std::span<const float> values_of(const DecodedChunk& chunk);
  // For constructors. These functions return memory of the method's own, at first 0, that is saved with the tensor.
  /// A float for each element.
  std::span<float> allocate_elements(std::string name) {
    return allocate_saved({std::move(name), Memory::Kind::elements, {}}, vector_.size());
  }
  template <typename T>
  SavedValue<T> allocate_value(std::string name, Memory::Kind kind = Memory::Kind::own) {
    const std::size_t width = std::is_floating_point_v<T> ? sizeof(T) : 1;
    return SavedValue<T>(allocate_saved({std::move(name), kind, {}, width}, SavedValue<T>::kFloats));
  }
  /// In prepare(), with `Sends::payloads_or_values`: whether this round sends the vector uncompressed.
  void send_uncompressed(bool uncompressed) noexcept { uncompressed_ = uncompressed; }

 private:
  struct Streams {
    std::unique_ptr<PayloadStream> own;
    std::vector<int> senders;  ///< all in-neighbours, if the codec learns from payloads; otherwise empty
    std::vector<std::unique_ptr<PayloadStream>> theirs;  ///< one for each of `senders`; if there are none, one for all
  };
  static Streams make_streams(std::string_view codec, const MixerSetup& setup);
  [[nodiscard]] const Streams& streams() const noexcept { return uncompressed_ ? identity_streams_ : codec_streams_; }
  [[nodiscard]] PayloadStream& stream_from(int sender) const noexcept;
  float scale_of(std::size_t message);
  std::span<float> allocate_saved(Memory memory, std::size_t count);

  Sends sends_;
  Streams codec_streams_;
  Streams identity_streams_;  // with Sends::payloads_or_values
  bool uncompressed_ = false;
  std::vector<float> vector_;
  std::vector<float> decoded_;             // a chunk of vector_ as receivers decode it, with Sends::scaled_payloads
  std::vector<std::vector<float>> saved_;  // see allocate_saved()
  std::vector<Memory> named_;              // It refers to saved_.
};

}  // namespace gossamer
