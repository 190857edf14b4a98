// Steps of a group whose members come and go.
#include "lib/communicator/steps/steps.hpp"
#include "lib/api/guard.hpp"

using namespace gossamer;

namespace {

Steps& steps_of(goss_comm* comm, std::string_view function) {
  comm_of(comm);
  if (!comm->steps) fail(Status::unsupported, function, " needs a communicator with on_failure=shrink");
  return *comm->steps;
}

}  // namespace

goss_status goss_comm_keep(goss_comm* comm, const char* name, void* memory, size_t bytes) {
  return guard([&] {
    Steps& steps = steps_of(comm, "goss_comm_keep");
    if (bytes > 0) required(static_cast<std::byte*>(memory), "memory");
    steps.keep(&required(name, "name"), {bytes, static_cast<std::byte*>(memory)});
  });
}

goss_status goss_comm_keep_by(goss_comm* comm, const char* name, size_t bytes, goss_copy copy, void* context) {
  return guard([&] {
    Steps& steps = steps_of(comm, "goss_comm_keep_by");
    if (copy == nullptr) fail(Status::argument, "copy is NULL");
    steps.keep(&required(name, "name"), {bytes, nullptr, copy, context});
  });
}

goss_status goss_comm_set_step(goss_comm* comm, uint64_t step) {
  return guard([&] {
    comm_of(comm).team().engine->set_program_step(step);
    if (comm->steps) comm->steps->set_program_step(step);
  });
}

goss_status goss_step_begin(goss_comm* comm, goss_step* step) {
  return guard([&] {
    Steps& steps = steps_of(comm, "goss_step_begin");
    required(step, "step");
    comm->idle_keys->note(Use::step);
    const Steps::Step begun = steps.begin();
    *step = {begun.number, begun.batch, begun.rank, begun.size};
  });
}

goss_status goss_comm_regroup(goss_comm* comm, int* has_begun) {
  return guard([&] {
    int& answer = required(has_begun, "has_begun");
    answer = steps_of(comm, "goss_comm_regroup").regroup() ? 1 : 0;
  });
}

goss_status goss_step_end(goss_comm* comm) {
  return guard([&] { steps_of(comm, "goss_step_end").end(); });
}
