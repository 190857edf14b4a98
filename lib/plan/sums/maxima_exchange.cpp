#include "lib/plan/sums/maxima_exchange.hpp"

#include "lib/collectives/combination.hpp"

namespace gossamer {
namespace {

constexpr int kRound = 1;  // the tensor's own all-reduce is round 0

}  // namespace

MaximaExchange::MaximaExchange(const SumRanks& ranks, std::size_t count)
    : maximum_(make_combination(Reduction::maximum, DType::float32)),
      all_reduce_(*ranks.team.engine,
                  {ranks.dimensions_for(*maximum_, count), *maximum_, {DType::float32, {count}}, {.round = kRound}}) {}

Task MaximaExchange::run(Call& call, std::span<float> maxima) {
  return all_reduce_.run(call, {.data = reinterpret_cast<std::byte*>(maxima.data())});
}

}  // namespace gossamer
