#include <gossamer/gossamer.hpp>

extern "C" int count_by_borrowing(goss_comm* comm) {
  return goss::Comm::borrow(comm).allreduce(1, GOSS_SUM);
}

extern "C" int count_by_adopting(goss_comm* comm) {
  return goss::Comm::adopt(comm).allreduce(1, GOSS_SUM);
}
