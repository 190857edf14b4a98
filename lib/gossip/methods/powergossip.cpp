#include <algorithm>
#include <array>
#include <limits>

#include "base/error.hpp"
#include "compress/low_rank/matrix_options.hpp"
#include "compress/low_rank/orthonormal.hpp"
#include "compress/low_rank/thin_products.hpp"
#include "lib/gossip/mixer.hpp"
#include "lib/gossip/registry.hpp"

namespace gossamer {
namespace {

constexpr std::array kPowergossipKeys = {
    Key{"rank", "1", "the matrix rank of the approximated difference, from 1"},
    Key{"iterations", "1",
        "the power iterations in a round, 1 to 64. Each iteration waits for a message of each neighbour"},
};

/// PowerGossip (Vogels, Karimireddy, Jaggi, "Practical low-rank communication compression in decentralized deep
/// learning", NeurIPS 2020). Neighbours i < j run a power iteration on the difference of their models D = X_i − X_j,
/// which neither of them has. Both know an orthonormal basis P and send each other X P; the difference of these
/// products is D P. Then i subtracts w_ij D P Pᵀ from its model and j adds it: the projection of D on the basis, times
/// the edge's weight. D P, made orthonormal, is the next basis, for Dᵀ. The projection of a difference is never longer
/// than the difference, so there is no step size; and the sum of the two models stays.
class PowerGossip final : public Mixer {
 public:
  struct Sizes {
    low_rank::Sides sides;
    std::size_t rank;
    std::size_t iterations;
  };

  PowerGossip(const Sizes& sizes, const MixerSetup& setup)
      : sizes_(sizes), me_(setup.rank), products_(sizes.sides.rows, sizes.sides.cols, sizes.rank) {
    for (const Edge& edge : setup.topology.at(setup.rank, 0).in) links_.emplace_back(edge.rank, factor_floats());
  }

  [[nodiscard]] std::size_t messages() const noexcept override { return sizes_.iterations; }
  [[nodiscard]] std::size_t ahead() const noexcept override { return 1; }
  [[nodiscard]] bool same_for_all() const noexcept override { return false; }
  [[nodiscard]] std::size_t capacity() const noexcept override { return factor_floats() * sizeof(float); }

  void begin(const GossipRound& round) override {
    Mixer::begin(round);
    products_.set(round.data.floats().data());
  }
  void turn_to(std::size_t neighbour) noexcept override { receiver_ = &link_to(round().around.out[neighbour].rank); }
  Bytes encode(std::size_t message, MutableBytes slot) override {
    Link& link = *receiver_;
    find_basis(link, static_cast<std::uint32_t>(message));
    const std::span<float> product = link.product(sizes_);
    if (link.left()) {
      products_.transposed_times(products_.left(link.basis), 0, product);
    } else {
      products_.times(products_.right(link.basis), 0, product);
    }
    std::ranges::copy(std::as_bytes(product), slot.begin());
    return slot.first(product.size_bytes());
  }
  void receive(std::size_t, std::span<const Bytes> payloads) override {
    for (std::size_t j = 0; j < payloads.size(); ++j) {
      if (!round().finite || is_silent(j)) continue;  // One of the two ranks has sent nothing.
      const Edge& edge = round().around.in[j];
      Link& link = link_to(edge.rank);
      find_difference(link, payloads[j]);
      if (applied()) approach(link, static_cast<float>(edge.weight));
      link.change_sides();
    }
  }

  [[nodiscard]] std::vector<Memory> state() override {
    std::vector<Memory> all;
    for (Link& link : links_) {
      const MutableBytes basis = std::as_writable_bytes(std::span(link.memory));
      all.push_back({sentence("basis.", link.neighbour), Memory::Kind::warm_start, basis});
    }
    return all;
  }
  [[nodiscard]] std::size_t memory_bytes() const noexcept override {
    return links_.size() * (3 * factor_floats() + 1) * sizeof(float);
  }

 private:
  /// This rank's power iteration with one neighbour. `memory` has the same bits at both ends.
  struct Link {
    Link(int rank, std::size_t floats) : neighbour(rank), memory(floats + 1), basis(floats), sent(floats) {}

    int neighbour;
    std::vector<float> memory;  ///< the next basis before orthonormalisation, at first 0; last, whether it is for Dᵀ
    std::vector<float> basis;   ///< of this iteration, by columns
    std::vector<float> sent;    ///< the product of this rank's model with the basis, then that of D, by rows

    /// Whether the basis is multiplied from the left: that is, with the transposed matrix.
    [[nodiscard]] bool left() const noexcept { return memory.back() != 0; }
    void change_sides() noexcept { memory.back() = left() ? 0.0F : 1.0F; }
    [[nodiscard]] std::span<float> product(const Sizes& sizes) noexcept {
      return std::span(sent).first((left() ? sizes.sides.cols : sizes.sides.rows) * sizes.rank);
    }
  };

  [[nodiscard]] std::size_t factor_floats() const noexcept {
    return sizes_.rank * std::max(sizes_.sides.rows, sizes_.sides.cols);
  }
  [[nodiscard]] Link& link_to(int rank) noexcept { return *std::ranges::find(links_, rank, &Link::neighbour); }
  [[nodiscard]] bool lower(const Link& link) const noexcept { return me_ < link.neighbour; }

  /// Sets link.basis, and leaves link.memory as it is: if one of the two ranks turns out to send nothing in this round,
  /// both will begin the next round from the same memory.
  void find_basis(Link& link, std::uint32_t iteration) {
    const std::size_t length = link.left() ? sizes_.sides.rows : sizes_.sides.cols;
    const std::span<float> basis = std::span(link.basis).first(length * sizes_.rank);
    std::ranges::copy(std::span(link.memory).first(basis.size()), basis.begin());
    const int ends[] = {std::min(me_, link.neighbour), std::max(me_, link.neighbour)};
    RandomStream shared = round().context.shared;
    shared.seed = fnv1a(reinterpret_cast<const char*>(ends), sizeof ends, shared.seed);
    RandomVectors random(shared, iteration);
    orthonormalise(basis, length, random);
  }

  /// Writes the product of D with the basis into link.memory.
  void find_difference(Link& link, Bytes theirs) {
    const std::span<float> product = link.product(sizes_);
    if (theirs.size() != product.size_bytes()) {
      fail(Status::corrupt, "a powergossip message of ", product.size_bytes(), " bytes arrived from rank ",
           link.neighbour, " as ", theirs.size());
    }
    for (std::size_t i = 0; i < product.size(); ++i) {
      float other = 0;
      std::memcpy(&other, theirs.data() + i * sizeof other, sizeof other);
      product[i] = lower(link) ? product[i] - other : other - product[i];
    }
    transpose(product, sizes_.rank, std::span(link.memory).first(product.size()));
  }

  /// Moves this rank's model towards the neighbour's, by `weight` times the projection of D on the basis.
  void approach(const Link& link, float weight) {
    const float scale = lower(link) ? -weight : weight;
    const skinny::Factor left = products_.left(link.left() ? link.basis : link.memory);
    const skinny::Factor right = products_.right(link.left() ? link.memory : link.basis);
    const std::span<float> model = round().data.floats();
    std::array<float, 4096> block;
    for (std::size_t at = 0; at < model.size(); at += block.size()) {
      const std::span<float> projection = std::span(block).first(std::min(block.size(), model.size() - at));
      products_.outer(left, right, at, projection);
      for (std::size_t i = 0; i < projection.size(); ++i) model[at + i] += scale * projection[i];
    }
  }

  Sizes sizes_;
  int me_;
  ThinProducts products_;
  std::vector<Link> links_;
  Link* receiver_ = nullptr;
};

/// Where factors would be no shorter than the matrix, models are averaged uncompressed.
std::unique_ptr<Mixer> make_powergossip(const Options& options, const MixerSetup& setup) {
  const low_rank::Sides sides = low_rank::sides_of(setup.shape);
  const auto rank = static_cast<std::size_t>(options.integer("rank", 1, std::numeric_limits<std::int32_t>::max()));
  const auto iterations = static_cast<std::size_t>(options.integer("iterations", 1, 64));
  if (rank >= std::min(sides.rows, sides.cols)) {
    return make_mixer("average", {{DType::float32, setup.shape.dims}, "identity", setup.topology, setup.rank});
  }
  return std::make_unique<PowerGossip>(PowerGossip::Sizes{sides, rank, iterations}, setup);
}

}  // namespace

GossipMethod powergossip_method() noexcept {
  return {.name = "powergossip",
          .summary = "low-rank parts of neighbours' differences, by power iteration; no codec, no step size",
          .keys = kPowergossipKeys,
          .graph = {.sums = Stochastic::both, .constant = true, .symmetric = true},
          .kind = NeighbourRounds{.make = make_powergossip, .delays_pull = true}};
}

}  // namespace gossamer
