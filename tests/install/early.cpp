// A program on two ranks whose variable makes a communicator and a sum before main.
#include <gossamer/gossamer.hpp>

namespace {

const int kRanks = goss::Comm::from_env().allreduce(1, GOSS_SUM);

}  // namespace

int main() {
  return kRanks == 2 ? 0 : 1;
}
