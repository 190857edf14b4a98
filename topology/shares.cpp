#include "topology/shares.hpp"

#include <algorithm>
#include <numeric>

#include "base/error.hpp"
#include "base/number.hpp"

namespace gossamer {

std::vector<double> shares_by_rates(const Layout& layout) {
  constexpr double kAlike = 1.5;
  const Links& links = layout.links;
  std::vector<double> rates;
  for (const int rank : layout.order) {
    double fastest = 0;
    double on_host = 0;
    for (const int other : layout.order) {
      if (links.first_of_host(other) == links.first_of_host(rank)) {
        ++on_host;
      } else {
        fastest = std::max(fastest, links.between(rank, other).bytes_per_second);
      }
    }
    rates.push_back(fastest / on_host);
  }
  if (std::ranges::max(rates) <= kAlike * std::ranges::min(rates)) return {};
  const double all = std::accumulate(rates.begin(), rates.end(), 0.0);
  for (double& rate : rates) rate /= all;
  return rates;
}

std::string shares_text(std::span<const double> shares) {
  if (shares.empty()) return "equal chunks, since the rates of all links are alike";
  return sentence("chunks of ", general(100 * std::ranges::min(shares), 2), " to ",
                  general(100 * std::ranges::max(shares), 2), " % of a tensor, by the rates of their owners' links");
}

}  // namespace gossamer
