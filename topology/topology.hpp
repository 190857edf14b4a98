#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "base/spec.hpp"

namespace gossamer {

struct GossipGraph;
struct Layout;
struct ProductGraph;
class Links;

/// Where a rank runs. Ranks with equal `host` share memory; `numa` orders them within a host.
struct Place {
  std::uint64_t host = 0;
  int numa = 0;
  int cache = 0;  ///< the first core that shares its last-level cache, or kAnyCache

  static constexpr int kAnyCache = -1;  ///< The rank may run on the cores of several caches.
};

/// How the ranks of a dimension sum: by messages, or on their GPUs by NCCL.
enum class SummedBy { messages, nccl };

/// Ranks that run one reduce-scatter / all-gather together: those whose positions differ in one digit only.
struct Dimension {
  std::size_t size = 1;    ///< ranks in the group
  std::size_t stride = 1;  ///< distance in positions between neighbours in the group
  bool direct = false;     ///< every member exchanges with every other (two-shot); otherwise a ring
  SummedBy summed_by = SummedBy::messages;
  /// By digit: the part of a tensor that the rank owns; they add up to 1. Empty: equal parts. Only for a direct
  /// dimension that is its topology's only one.
  std::vector<double> shares = {};
  bool has_chords = false;  ///< In gossip a rank of this ring also has the neighbours 3, 9, 27, … places away.

  /// Of a ring: a rank's neighbours are so many places away, in both directions. The first number is 1.
  [[nodiscard]] std::vector<std::size_t> distances() const;
  /// "ring(4)"
  [[nodiscard]] std::string describe() const;
};

/// An edge of the gossip graph with its weight in the mixing matrix.
struct Edge {
  int rank = 0;
  double weight = 0;
};

/// Row i and column i of the mixing matrix W of one round, for rank i.
struct Neighbourhood {
  std::vector<Edge> in;    ///< ranks j that send to rank i, with w_ij; ascending by rank
  std::vector<Edge> out;   ///< ranks j that rank i sends to, with w_ji; ascending by rank
  double self_weight = 1;  ///< w_ii
};

/// What a topology depends on besides its spec and the places of its ranks.
struct GraphChoice {
  std::string_view weights = "auto";  ///< see check_weight_rule()
  std::uint64_t seed = 0;             ///< of random graphs
  const Links* links = nullptr;       ///< between the ranks, equal on all ranks; null: Links::assumed(places)
  /// The user has named no topology, and the spec is `ring`. Then all-reduces between many hosts take another product.
  bool is_default = false;
  std::optional<int> rank = {};  ///< whose row of a gossip graph is kept; nothing: all rows are kept
  bool may_resize = false;       ///< See Layout.
};

/// What ranks need to know of all rows of the mixing matrices, in all rounds.
struct MatrixFacts {
  /// A rank's row or column, which sums to `sum`.
  struct Line {
    int rank = 0;
    double sum = 1;
  };
  /// A rank in a round.
  struct Turn {
    int rank = 0;
    std::uint64_t round = 0;
  };

  bool symmetric = true;
  std::optional<Line> unbalanced_row;     ///< the first row that does not sum to 1
  std::optional<Line> unbalanced_column;  ///< the first such column
  /// The first rank that is in no group. In a *group*, each rank takes the mean of all members, and of nobody else.
  std::optional<Turn> ungrouped;
};

/// Which ranks exchange messages. An immutable value, which describes the same graph on all ranks.
///
/// Ranks are laid out on positions 0 … size − 1 so that ranks of one host, and of one NUMA node within it, are
/// adjacent, unless the spec orders them by measured links; positions are numbers in a mixed radix whose digits are the
/// dimensions (the first varies fastest).
///
/// There are two kinds. A *product* is given by its dimensions; its gossip graph has an edge between any two ranks that
/// exchange messages in an exact collective, and is the same in every round. A *gossip graph* is given by a sequence of
/// weighted directed graphs, one per round; its exact collectives run along one ring of all positions. The
/// default between many hosts has the gossip graph of one product, the ring, and the dimensions of another.
class Topology {
 public:
  /// `text` as in `ring`, `torus:4x8`, `base:k=2`. Throws `argument` for unknown names, keys and weights, for a number
  /// of ranks that the topology does not have, and for graphs and weights that cannot bring all ranks to one value.
  static Topology from_spec(std::string_view text, std::span<const Place> places, const GraphChoice& choice = {});
  /// True if the spec chooses by the links between the ranks, so that they should be measured first. Throws `argument`
  /// for unknown names and keys, as from_spec() does.
  static bool wants_links(std::string_view text);

  [[nodiscard]] int size() const noexcept { return static_cast<int>(order_.size()); }
  [[nodiscard]] const std::string& spec() const noexcept { return spec_; }
  /// The spec of the graph along which hosts sum, once the ranks of each host have summed in shared memory.
  [[nodiscard]] const std::string& spec_between_hosts() const noexcept { return spec_between_hosts_; }
  /// Why these dimensions and this order, in a sentence; empty where the spec leaves no choice.
  [[nodiscard]] const std::string& reason() const noexcept { return reason_; }
  /// What the user should know of a graph from a file, in a sentence; mostly empty.
  [[nodiscard]] const std::string& warning() const noexcept { return warning_; }
  /// Dimensions of size > 1; their sizes multiply to size(). None when size() is 1.
  [[nodiscard]] std::span<const Dimension> dimensions() const noexcept { return dimensions_; }
  [[nodiscard]] std::size_t position(int rank) const noexcept { return position_[static_cast<std::size_t>(rank)]; }
  [[nodiscard]] int rank_at(std::size_t position) const noexcept { return order_[position]; }
  /// The ranks, by position.
  [[nodiscard]] std::span<const int> order() const noexcept { return order_; }
  /// This rank's digit in a dimension, 0 … dimension.size − 1.
  [[nodiscard]] std::size_t digit(int rank, const Dimension& dimension) const noexcept {
    return position(rank) / dimension.stride % dimension.size;
  }
  /// The rank whose digit in `dimension` is `digit` and whose other digits are those of `rank`.
  [[nodiscard]] int peer(int rank, const Dimension& dimension, std::size_t digit) const noexcept {
    return rank_at(position(rank) + (digit - this->digit(rank, dimension)) * dimension.stride);
  }

  /// The same topology with the rows of all ranks. This makes a gossip graph again, if only one row was kept.
  [[nodiscard]] Topology whole() const;

  // The next two functions throw `internal` for a rank whose row was not kept: see GraphChoice::rank.
  /// All ranks with which `rank` exchanges messages, in any gossip round or collective; ascending, without `rank`.
  [[nodiscard]] std::vector<int> neighbours(int rank) const;
  /// Row and column `rank` of the mixing matrix of gossip round `round`; rounds repeat after period().
  [[nodiscard]] Neighbourhood at(int rank, std::uint64_t round) const;
  /// Rounds after which the graphs repeat, at least 1.
  [[nodiscard]] std::uint64_t period() const noexcept { return rounds_.empty() ? 1 : rounds_.size(); }
  [[nodiscard]] const MatrixFacts& facts() const noexcept { return facts_; }
  /// Every round's mixing matrix is symmetric.
  [[nodiscard]] bool symmetric() const noexcept { return facts_.symmetric; }
  /// Every round's rows sum to 1: ranks that agree keep their values.
  [[nodiscard]] bool row_stochastic() const noexcept { return !facts_.unbalanced_row; }
  /// Every round's columns sum to 1: the sum of the ranks' values does not change. If the rows sum to 1 too, gossip
  /// converges to the mean; if not, push-sum does.
  [[nodiscard]] bool column_stochastic() const noexcept { return !facts_.unbalanced_column; }
  /// 1 − ρ, where ρ is the factor by which a round reduces the differences between ranks in the long run: the second
  /// largest modulus of an eigenvalue of the mixing matrix, or of the product of a period's matrices to the power 1 /
  /// period(). The gap is 1 for one rank, and where some number of periods makes all ranks equal. Products have a
  /// closed form, good to a few 1e-16 at any size. For gossip graphs of up to 512 ranks (1024 if the matrix is
  /// symmetric and the same in every round) an eigensolver takes a second at most. For more ranks an iteration
  /// estimates the gap within some percent, but may overestimate a gap below 0.01.
  [[nodiscard]] double spectral_gap() const;
  /// The smallest eigenvalue of the mixing matrix, if the matrix is symmetric and the same in every round; for gossip
  /// graphs of up to 1024 ranks. An eigenvalue clearly below 0 makes differences between ranks change their signs from
  /// round to round, which momentum does not tolerate.
  [[nodiscard]] std::optional<double> least_eigenvalue() const;
  /// A hash by which ranks find out whether all have the same topology: of the gossip graph, or of dimensions and order
  /// where these were chosen by links; 0 for products that follow from the spec and the places alone.
  [[nodiscard]] std::uint64_t fingerprint() const noexcept { return fingerprint_; }
  /// Whether a rank's neighbours depend on order(). They do not in a graph that names the ranks themselves.
  [[nodiscard]] bool follows_order() const noexcept { return follows_order_; }
  /// Whether a ring of this product has chords.
  [[nodiscard]] bool has_chords() const noexcept;
  /// Whether order() would be another without the NUMA nodes.
  [[nodiscard]] bool is_reordered_by_numa() const noexcept { return is_reordered_by_numa_; }

 private:
  /// The rank whose row is the only one kept, and what whole() makes the graph from.
  struct Origin {
    int rank = 0;
    std::vector<Place> places;
    std::string weights;
    std::uint64_t seed = 0;
  };

  void place_ranks(std::vector<int> order);
  void set_product(ProductGraph product, std::string_view weights);
  void set_dimensions(std::span<const Dimension> dimensions);
  void set_edges(std::string_view weights);
  void set_default_sums(const Layout& layout);
  void set_graph(GossipGraph graph, std::span<const Place> places, const GraphChoice& choice);
  [[nodiscard]] std::vector<int> neighbours_along(std::span<const Dimension> dimensions, int rank) const;
  [[nodiscard]] std::size_t row_of(int rank) const;

  std::string spec_;
  std::string spec_between_hosts_;
  std::string reason_;
  std::string warning_;
  std::vector<Dimension> dimensions_;
  std::vector<int> order_;                          // position → rank
  std::vector<std::size_t> position_;               // rank → position
  std::vector<Dimension> gossip_dimensions_;        // of a product: its gossip graph has their edges
  double edge_weight_ = 0;                          // of a product: the same on all edges
  std::vector<std::vector<Neighbourhood>> rounds_;  // of a gossip graph: by round and row_of()
  std::optional<Origin> origin_;                    // nothing: rounds_ has the rows of all ranks
  MatrixFacts facts_;
  std::uint64_t fingerprint_ = 0;
  bool follows_order_ = true;
  bool is_reordered_by_numa_ = false;
};

/// Returns the edges of the longest shortest path between two ranks, in the graph that has the edges of all rounds.
[[nodiscard]] int diameter_of(const Topology& topology);
/// Writes the gossip graph in Graphviz's language, one cluster per host, which the topology `file` reads. If there are
/// several rounds, each edge is labelled with its rounds. If not, edges have their weights, unless `file` finds the
/// same ones by itself; an edge from a rank to itself has the rank's own weight, where the row does not sum to 1.
[[nodiscard]] std::string to_dot(const Topology& topology, std::span<const Place> places);

/// One line of the registry.
struct TopologyEntry {
  using MakeProduct = ProductGraph (*)(const Options& options, const Layout& layout);
  using MakeGraph = GossipGraph (*)(const Options& options, const Layout& layout);

  std::string_view name;
  std::string_view summary;
  std::string_view form;           ///< how the spec is written: "torus:AxB[xC…]"
  std::span<const Key> keys = {};  ///< that the spec may have
  bool takes_items = false;  ///< the spec may have items without a key, such as the 4x8 of a torus; make() checks them
  std::variant<MakeProduct, MakeGraph> make;
  bool (*wants_links)(const Options& options) = nullptr;  ///< null: never
};

std::span<const TopologyEntry> topologies() noexcept;
/// Throws `argument` for an unknown name, listing the known ones.
const TopologyEntry& find_topology(std::string_view name);

/// Where the calling thread runs. `host` is a hash of boot id, network namespace and host name: equal on two ranks when
/// they run on one machine in one network namespace. `numa` is NumaNodes::own(). `cache` belongs to the core on which
/// the thread runs, so bind ranks before calling; 0 when unknown.
/// Takes some milliseconds (3 on two cores, more on larger machines), any thread, never throws for lack of information.
Place this_place();
[[nodiscard]] bool are_on_one_host(std::span<const Place> places) noexcept;
[[nodiscard]] std::size_t count_hosts(std::span<const Place> places);
/// The places 0, 1, … of so many ranks.
[[nodiscard]] std::vector<std::size_t> all_places(std::size_t ranks);

}  // namespace gossamer
