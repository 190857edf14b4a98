#include <array>
#include <bit>
#include <cmath>
#include <cstring>

#include "base/bit_stream.hpp"
#include "base/error.hpp"
#include "lib/gossip/mixer.hpp"
#include "lib/gossip/registry.hpp"

namespace gossamer {
namespace {

constexpr std::array kMoniquaKeys = {
    Key{"theta", "1",
        "the bound on the difference between neighbours' values, 1e-30 to 1e30. A larger difference is an error"},
    Key{"bits", "8", "the bits of a value, 1 to 16"},
};
constexpr std::size_t kChunk = 65536;  // values in a message

/// Moniqua (Lu, De Sa, "Moniqua: modulo quantized communication in decentralized SGD", ICML 2020): neighbours' values
/// differ by less than θ, so it is enough to send each value modulo B = 2θ/(1 − 2δ), with an error of at most δB. Then
/// x_i <- x_i + Σ_j w_ij (x̂_j − x̂_i), where x̂_i is the value that the neighbours decode for x_i. Nothing is
/// remembered between rounds.
///
/// In other words, the real numbers are wound around a circle of circumference B with 2^bits marks, and the code of a
/// value is the number of the nearest mark: δ = 2^−(bits + 1). A message ends with a checksum of the whole turns,
/// which the codes leave out. So a receiver notices if it has taken a value for one of another turn.
class Moniqua final : public Mixer {
 public:
  Moniqua(double theta, unsigned bits, std::size_t count)
      : theta_(theta),
        bits_(bits),
        marks_(std::ldexp(1.0, static_cast<int>(bits))),
        circle_(2 * theta / (1 - 1 / marks_)),
        count_(count) {}

  [[nodiscard]] std::size_t messages() const noexcept override {
    return std::max<std::size_t>(1, (count_ + kChunk - 1) / kChunk);
  }
  [[nodiscard]] std::size_t capacity() const noexcept override { return bytes_of(std::min(kChunk, count_)); }

  Bytes encode(std::size_t message, MutableBytes slot) override {
    const std::span<const float> x = chunk_of(message);
    BitWriter writer(slot);
    std::uint64_t checksum = 0;
    for (const float value : x) {
      const Mark mark = mark_of(value);
      writer.put(mark.code, bits_);
      checksum = with_turn(checksum, mark.turn);
    }
    writer.finish();
    std::memcpy(&slot[bytes_of(x.size()) - sizeof checksum], &checksum, sizeof checksum);
    return slot.first(bytes_of(x.size()));
  }
  void receive(std::size_t message, std::span<const Bytes> payloads) override {
    if (!applied()) return;
    const std::span<float> x = chunk_of(message);
    change_.assign(x.size(), 0.0);
    own_.resize(x.size());
    for (std::size_t i = 0; i < x.size(); ++i) own_[i] = decode(mark_of(x[i]).code, static_cast<double>(x[i]));
    for (std::size_t j = 0; j < payloads.size(); ++j) {
      if (!has_failed(j)) add_difference(round().around.in[j], payloads[j], x);
    }
    for (std::size_t i = 0; i < x.size(); ++i) x[i] = static_cast<float>(static_cast<double>(x[i]) + change_[i]);
  }
  [[nodiscard]] std::size_t memory_bytes() const noexcept override {
    return (change_.capacity() + own_.capacity()) * sizeof(double);
  }

 private:
  struct Mark {
    std::uint64_t code;
    double turn;  // a whole number
  };

  /// Adding 0 makes +0 of -0.
  [[nodiscard]] static std::uint64_t with_turn(std::uint64_t checksum, double turn) noexcept {
    return (std::rotr(checksum, 41) ^ std::bit_cast<std::uint64_t>(turn + 0.0)) * 0x9e3779b97f4a7c15 + 1;
  }
  [[nodiscard]] std::size_t bytes_of(std::size_t values) const noexcept {
    return (values * bits_ + 7) / 8 + sizeof(std::uint64_t);
  }
  [[nodiscard]] std::span<float> chunk_of(std::size_t message) const noexcept {
    return round().data.floats().subspan(message * kChunk, std::min(kChunk, count_ - message * kChunk));
  }
  [[nodiscard]] Mark mark_of(float value) const noexcept {
    const double turns = static_cast<double>(value) / circle_;
    const auto mark = static_cast<std::uint64_t>(std::floor((turns - std::floor(turns)) * marks_ + 0.5));
    return {mark & ((std::uint64_t{1} << bits_) - 1), std::floor(turns) + static_cast<double>(mark >> bits_)};
  }
  /// The way from `here` to the code's mark in turn 0.
  [[nodiscard]] double turns_to(std::uint64_t code, double here) const noexcept {
    return static_cast<double>(code) / marks_ - here / circle_;
  }
  /// Of all values that have this code, the one nearest to `here`.
  [[nodiscard]] double decode(std::uint64_t code, double here) const noexcept {
    const double turns = turns_to(code, here);
    return here + circle_ * (turns - std::rint(turns));
  }

  /// change += w_ij (x̂_j − x̂_i)
  void add_difference(const Edge& from, Bytes payload, std::span<const float> x) {
    if (payload.size() != bytes_of(x.size())) {
      fail(Status::corrupt, "a moniqua message of ", bytes_of(x.size()), " bytes arrived from rank ", from.rank, " as ",
           payload.size());
    }
    BitReader reader(payload);
    std::uint64_t checksum = 0;
    for (std::size_t i = 0; i < x.size(); ++i) {
      const auto here = static_cast<double>(x[i]);
      const std::uint64_t code = reader.peek() & ((std::uint64_t{1} << bits_) - 1);
      reader.skip(bits_);
      change_[i] += from.weight * (decode(code, here) - own_[i]);
      checksum = with_turn(checksum, -std::rint(turns_to(code, here)));
    }
    if (std::memcmp(payload.last(sizeof checksum).data(), &checksum, sizeof checksum) == 0) return;
    fail(Status::argument, "under mixing=moniqua a value of rank ", from.rank, " differs from its neighbour's by more ",
         "than theta=", theta_, ": start all ranks from the same model, or raise theta");
  }

  double theta_;
  unsigned bits_;
  double marks_;   ///< 2^bits
  double circle_;  ///< B, the circumference
  std::size_t count_;
  std::vector<double> own_;     ///< x̂_i, of one message's values
  std::vector<double> change_;  ///< Σ_j w_ij (x̂_j − x̂_i), likewise
};

std::unique_ptr<Mixer> make_moniqua(const Options& options, const MixerSetup& setup) {
  return std::make_unique<Moniqua>(options.real("theta", 1e-30, 1e30),
                                   static_cast<unsigned>(options.integer("bits", 1, 16)), setup.shape.count());
}

}  // namespace

GossipMethod moniqua_method() noexcept {
  return {.name = "moniqua",
          .summary =
              "a few bits of each value, modulo a bound on the neighbours' difference. Needs no codec and no memory "
              "(Moniqua)",
          .keys = kMoniquaKeys,
          .graph = {.sums = Stochastic::both},
          .kind = NeighbourRounds{.make = make_moniqua, .survives = true}};
}

}  // namespace gossamer
