// For scripts/labs/ballots.sh. explore FIRST COUNT: runs the random schedules of so many seeds. Exit code 1 at the
// first that breaks a law.
#include <iostream>

#include "tests/lib/membership/group/schedule.hpp"

int main(int count, char** words) {
  using namespace gossamer;
  const auto first = count == 3 ? parse_number<std::uint64_t>(words[1]) : std::nullopt;
  const auto seeds = count == 3 ? parse_number<std::uint64_t>(words[2]) : std::nullopt;
  if (!first || !seeds) {
    std::cerr << "explore FIRST COUNT\n";
    return 2;
  }
  try {
    const std::uint64_t at_work = group::test::explore(*first, *seeds);
    std::cout << *seeds << " schedules break no law; " << *seeds - at_work << " end without a majority\n";
  } catch (const group::test::Broken& broken) {
    std::cout << broken.what() << "\n";
    return 1;
  }
}
