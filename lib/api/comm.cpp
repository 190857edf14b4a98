#include <algorithm>
#include <cstring>

#include "lib/api/guard.hpp"
#include "lib/communicator/steps/steps.hpp"
#include "lib/config/launcher.hpp"
#include "lib/team/byte_collectives.hpp"
#include "lib/team/shared_memory.hpp"
#include "lib/tensor/state_part.hpp"

using namespace gossamer;

namespace {

void fill(goss_stats& out, const TensorTotals& totals, double residual_norm) {
  goss_stats stats{};
  stats.struct_size = out.struct_size;
  stats.calls = totals.calls;
  stats.dense_bytes = totals.dense_bytes;
  stats.bytes_sent = totals.traffic.sent;
  stats.bytes_received = totals.traffic.received;
  stats.seconds = totals.time.total;
  stats.encode_seconds = totals.time.encode;
  stats.reduce_seconds = totals.time.reduce;
  stats.decode_seconds = totals.time.decode;
  const TimeSplit& time = totals.time;
  stats.wait_seconds = std::max(0.0, time.total - time.encode - time.reduce - time.decode - time.device);
  stats.residual_norm = residual_norm;
  stats.device_seconds = time.device;
  std::memcpy(&out, &stats, std::min(out.struct_size, sizeof stats));
}

void check_struct_size(const goss_stats& stats) {
  if (stats.struct_size < sizeof(size_t) + sizeof(uint64_t)) {
    fail(Status::argument, "stats->struct_size is ", stats.struct_size, "; set it to sizeof(goss_stats)");
  }
}

}  // namespace

void gossamer::check_launcher(const Team& team, bool in_mpi) {
  const Config& config = team.config;
  if (!(config.survives || config.shrinks) || team.rank != 0) return;
  const std::string warning = launcher_warning(in_mpi, config.survives ? "on_failure=continue" : "on_failure=shrink");
  if (!warning.empty()) team.log.warn(warning);
}

goss_status goss_comm_check_launcher(const goss_comm* comm) {
  return guard([&] { check_launcher(comm_of(comm).team(), true); });
}

int goss_comm_rank(const goss_comm* comm) {
  return comm == nullptr ? -1 : comm->steps ? comm->steps->rank() : comm->communicator->team().rank;
}
int goss_comm_size(const goss_comm* comm) {
  return comm == nullptr ? -1 : comm->steps ? comm->steps->size() : comm->communicator->team().size;
}

goss_status goss_comm_describe(const goss_comm* comm, char* text, size_t capacity) {
  return guard([&] {
    const std::string words = comm_of(comm).team().describe() + comm_of(comm).tensors().describe();
    if (capacity == 0) fail(Status::argument, "capacity is 0");
    required(text, "text");
    const std::size_t length = std::min(words.size(), capacity - 1);
    std::memcpy(text, words.data(), length);
    text[length] = '\0';
  });
}

goss_status goss_comm_neighbours(const goss_comm* comm, uint64_t round, int* ranks, double* weights, int capacity,
                                 int* count, double* self_weight) {
  return guard([&] {
    const Communicator& communicator = comm_of(comm);
    required(count, "count");
    if (capacity < 0) fail(Status::argument, "capacity is ", capacity);
    comm->idle_keys->note(Use::graph);
    const Neighbourhood around = communicator.team().mixing(round);
    const std::size_t written = std::min(around.in.size(), static_cast<std::size_t>(capacity));
    for (std::size_t i = 0; i < written; ++i) {
      if (ranks != nullptr) ranks[i] = around.in[i].rank;
      if (weights != nullptr) weights[i] = around.in[i].weight;
    }
    *count = static_cast<int>(around.in.size());
    if (self_weight != nullptr) *self_weight = around.self_weight;
  });
}

goss_status goss_comm_spectral_gap(const goss_comm* comm, double* gap) {
  return guard([&] {
    required(gap, "gap") = comm_of(comm).team().spectral_gap();
    comm->idle_keys->note(Use::graph);
  });
}

goss_status goss_comm_failed(const goss_comm* comm, int* ranks, int capacity, int* count) {
  return guard([&] {
    Engine& engine = *comm_of(comm).team().engine;
    engine.poll_failures();
    const std::vector<int> failed = engine.failed_ranks();
    required(count, "count");
    if (capacity < 0) fail(Status::argument, "capacity is ", capacity);
    const std::size_t written = std::min(failed.size(), static_cast<std::size_t>(capacity));
    if (written > 0) std::copy_n(failed.begin(), written, &required(ranks, "ranks"));
    *count = static_cast<int>(failed.size());
  });
}

goss_status goss_barrier(goss_comm* comm) {
  return guard([&] {
    Communicator& communicator = comm_between_steps(comm, "goss_barrier");
    communicator.tensors().add_traffic(barrier(communicator.team()));
  });
}

goss_status goss_comm_broadcast(goss_comm* comm, void* data, size_t bytes, int root) {
  return guard([&] {
    Communicator& communicator = comm_between_steps(comm, "goss_comm_broadcast");
    communicator.tensors().add_traffic(broadcast_bytes(communicator.team(), data, bytes, root));
  });
}

goss_status goss_comm_allgather(goss_comm* comm, const void* mine, size_t bytes, void* all, size_t capacity,
                                size_t* sizes) {
  return guard([&] {
    Communicator& communicator = comm_between_steps(comm, "goss_comm_allgather");
    std::vector<std::size_t> given;
    communicator.tensors().add_traffic(all_gather_bytes(communicator.team(), {mine, bytes, all, capacity}, given));
    if (sizes != nullptr) std::ranges::copy(given, sizes);
  });
}

goss_status goss_comm_allgather_parts(goss_comm* comm, void* const* parts, const size_t* sizes) {
  return guard([&] {
    Communicator& communicator = comm_between_steps(comm, "goss_comm_allgather_parts");
    communicator.tensors().add_traffic(all_gather_parts(communicator.team(), parts, sizes));
  });
}

goss_status goss_alloc(goss_comm* comm, size_t bytes, void** memory) {
  return guard([&] {
    const Team& team = comm_of(comm).team();
    required(memory, "memory");
    expect_allowed(Refused::alloc, {team.config});
    *memory = allocate_shared(team, bytes);
  });
}

goss_status goss_free(goss_comm* comm, void* memory) {
  return guard([&] {
    const Team& team = comm_of(comm).team();
    if (memory != nullptr) free_shared(team, static_cast<const std::byte*>(memory));
  });
}

goss_status goss_comm_stats(const goss_comm* comm, goss_stats* stats) {
  return guard([&] {
    const Communicator& communicator = comm_of(comm);
    check_struct_size(required(stats, "stats"));
    fill(*stats, communicator.tensors().totals(), communicator.tensors().residual_norm());
  });
}

goss_status goss_tensor_stats(const goss_tensor* tensor, goss_stats* stats) {
  return guard([&] {
    const TensorSlot& slot = slot_of(tensor);
    check_struct_size(required(stats, "stats"));
    slot.comm->tensors().expect_idle(slot);
    fill(*stats, slot.tensor->plan().totals(), residual_norm(*slot.tensor));
  });
}
