// Where a giver's rows go. No time passes here, so no trainer is late.
#include "lib/pool/stream/outbox.hpp"

#include <doctest/doctest.h>

#include <cmath>
#include <vector>

namespace gossamer::test::outbox_test {
namespace {

constexpr std::size_t kRows = 6000;

struct Giver {
  void add_rows(std::size_t count) {
    const std::vector<std::byte> rows(count * spec.layout.bytes());
    streams::Dealer dealer = outbox.new_dealer();
    dealer.add(NewRows(spec.layout, rows, count));
    outbox.push(dealer);
  }

  const PoolSpec spec{.layout = RowLayout("", 13), .is_stream = true};
  const std::shared_ptr<streams::BlockCache> blocks = std::make_shared<streams::BlockCache>(nullptr, true);
  streams::Outbox outbox{spec, *blocks, RandomStream{}, true};
};

/// The rows of the next offer.
std::size_t offer_to(streams::Peer& trainer) {
  return trainer.next().value_or(streams::Message{}).header.offer.rows;
}

}  // namespace

TEST_CASE("outbox: rows spread by the trainers' capacities, also those from before the trainers came") {
  const streams::Weights capacities{100, 200, 300};
  for (const std::size_t early : {std::size_t{0}, kRows / 2, kRows}) {
    Giver giver;
    giver.add_rows(early);
    const auto trainers = giver.outbox.connect(capacities);
    giver.add_rows(kRows - early);
    std::size_t offered = 0;
    for (std::size_t i = 0; i < trainers.size(); ++i) {
      const std::size_t rows = offer_to(*trainers[i]);
      const double chance = static_cast<double>(capacities[i]) / 600;
      CHECK(std::abs(static_cast<double>(rows) - kRows * chance) < 5 * std::sqrt(kRows * chance * (1 - chance)));
      offered += rows;
    }
    CHECK(offered == kRows);
  }
}

}  // namespace gossamer::test::outbox_test
