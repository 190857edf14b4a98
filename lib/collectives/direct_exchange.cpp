#include "lib/collectives/direct_exchange.hpp"

#include <algorithm>
#include <array>

#include "lib/engine/data_error.hpp"

namespace gossamer {
namespace {

/// Unless the other ranks notice a failure by themselves, this ends the communicator, and so all waits.
Task telling_others(Call& call, Task task) {
  try {
    co_await task;
  } catch (const Error& error) {
    if (!is_about_data(error)) call.engine.tell_others(error.status(), error.what());
    throw;
  } catch (...) {
    call.engine.tell_others_of_exception();
    throw;
  }
}

std::size_t most_messages(std::span<const DirectExchange::Row> rows) noexcept {
  std::size_t most = 0;
  for (const DirectExchange::Row& row : rows) most = std::max(most, row.messages);
  return most;
}

}  // namespace

Task side_by_side(Call& call, Task first, Task second) {
  std::array tasks = {std::move(first), std::move(second)};
  co_await side_by_side(call, tasks);
}

Task side_by_side(Call& call, std::span<Task> tasks) {
  for (Task& task : tasks) task = telling_others(call, std::move(task));
  call.engine.add_parallel_tasks(tasks.size());
  for (Task& task : tasks) task.start();
  std::exception_ptr error;
  for (Task& task : tasks) {
    try {
      co_await task.joined();
    } catch (...) {
      if (!error) error = std::current_exception();
    }
  }
  call.engine.remove_parallel_tasks(tasks.size());
  if (error) std::rethrow_exception(error);
}

/// So many messages of a row are under way at a time.
std::size_t DirectExchange::depth() const noexcept {
  return call_.engine.schedule().is_far() ? 8 : 2;
}

void DirectExchange::make_lanes() {
  const auto for_each_lane = [this](const auto& visit) {
    for (const auto& [rows, lanes] : {std::pair(&outgoing, &sends_), std::pair(&incoming, &receives_)}) {
      while (lanes->size() < rows->size() * depth()) lanes->emplace_back(call_.engine);
      for (std::size_t i = 0; i < rows->size() * depth(); ++i) {
        const Row& row = (*rows)[i / depth()];
        visit((*lanes)[i], i % depth() < row.messages ? row.slot_bytes : 0);
      }
    }
  };
  std::size_t needed = 0;
  for_each_lane([&](Lane&, std::size_t bytes) { needed += Slots::room_for(bytes); });
  if (needed > memory_bytes()) memory_ = MessageBuffer(call_.engine.memory(), needed);
  Slots slots(memory_.bytes());
  for_each_lane([&](Lane& each, std::size_t bytes) { each.memory = slots.take(bytes); });
}

// No rank waits for ever: a message is sent once the earlier messages of all rows have gone, and its receive is posted
// once the earlier messages of all rows have come.
Task DirectExchange::run(Phase phase, Work work) {
  call_.engine.expect_all_ranks(call_);  // A failed rank would never send its messages.
  make_lanes();
  try {
    co_await side_by_side(call_, receive_all(phase, work), send_all(phase, work));
  } catch (...) {
    for (Lane& each : sends_) each.flight.abandon();
    for (Lane& each : receives_) each.flight.abandon();
    throw;
  }
}

Task DirectExchange::send_all(Phase phase, Work work) {
  const std::uint64_t tag = call_.tag.from_rank(phase, call_.engine.rank());
  const std::size_t messages = most_messages(outgoing);
  for (std::size_t message = 0; message < messages; ++message) {
    for (std::size_t row = 0; row < outgoing.size() && message >= depth(); ++row) {
      if (message < outgoing[row].messages) co_await lane(sends_, row, message).flight.done(call_);
    }
    for (std::size_t row = 0; row < outgoing.size(); ++row) {
      if (message >= outgoing[row].messages) continue;
      Lane& free = lane(sends_, row, message);
      free.flight.send(outgoing[row].peer, tag, work.make(row, message, free.memory), call_.traffic);
    }
  }
  for (Lane& each : sends_) co_await each.flight.done(call_);
}

Task DirectExchange::receive_all(Phase phase, Work work) {
  const auto post = [&](std::size_t message) {
    for (std::size_t row = 0; row < incoming.size(); ++row) {
      if (message >= incoming[row].messages) continue;
      Lane& free = lane(receives_, row, message);
      if (work.landing) free.memory = work.landing(row, message);
      free.flight.receive(incoming[row].peer, call_.tag.from_rank(phase, incoming[row].peer), free.memory);
    }
  };
  const std::size_t messages = most_messages(incoming);
  for (std::size_t message = 0; message < depth(); ++message) post(message);
  for (std::size_t message = 0; message < messages; ++message) {
    arrived_.assign(incoming.size(), {});
    for (std::size_t row = 0; row < incoming.size(); ++row) {
      if (message >= incoming[row].messages) continue;
      Lane& busy = lane(receives_, row, message);
      call_.at("exchange of shards", message, messages);
      const std::size_t bytes = co_await busy.flight.done(call_);
      call_.traffic.received += bytes;
      arrived_[row] = busy.memory.first(bytes);
    }
    work.take(message, arrived_);
    post(message + depth());
  }
}

}  // namespace gossamer
