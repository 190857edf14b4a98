// The functions on pools.
#include "lib/pool/pool.hpp"

#include "lib/api/calls.hpp"

using namespace gossamer;

struct goss_pool {
  goss_comm& comm;
  Pool pool;
  // Order of memory: this flag only chooses who warns, and needs no order.
  std::atomic<bool> has_warned_of_fork = false;
};

namespace {

Pool& pool_of(goss_pool* handle) {
  Pool& pool = required(handle, "pool").pool;
  own(pool.comm());
  return pool;
}

/// Returns host memory with the bytes of the caller's array.
MutableBytes bytes_at(HostView& view, const void* data, std::size_t bytes, const char* name) {
  if (bytes == 0) return {};
  required(static_cast<const std::byte*>(data), name);
  return {view.open(const_cast<void*>(data), bytes), bytes};
}

PoolSpec pool_spec_of(size_t row_bytes, size_t capacity, const goss_pool_options* given) {
  const goss_pool_options& options = required(given, "options");
  if (options.struct_size < sizeof options) {
    fail(Status::argument, "options has struct_size ", options.struct_size, ": set it to sizeof(goss_pool_options)");
  }
  if (options.keep != GOSS_KEEP_UNIFORM && options.keep != GOSS_KEEP_NEWEST) {
    fail(Status::argument, "keep ", static_cast<int>(options.keep),
         " is neither GOSS_KEEP_UNIFORM nor GOSS_KEEP_NEWEST");
  }
  if (options.when_full != GOSS_FULL_WAIT && options.when_full != GOSS_FULL_DROP) {
    fail(Status::argument, "when_full ", static_cast<int>(options.when_full),
         " is neither GOSS_FULL_WAIT nor GOSS_FULL_DROP");
  }
  PoolSpec spec{.row_bytes = row_bytes,
                .capacity = capacity,
                .keeps_newest = options.keep == GOSS_KEEP_NEWEST,
                .row_type = std::string(text_of(options.row_type)),
                .is_stream = options.stream != 0,
                .drops = options.when_full == GOSS_FULL_DROP,
                .queue_rows = options.queue_rows,
                .min_rows = options.min_rows,
                .model_bytes = options.model_bytes};
  spec.expect_valid();
  return spec;
}

}  // namespace

goss_status goss_pool_create(goss_comm* comm, size_t row_bytes, size_t capacity, goss_keep keep, goss_pool** pool) {
  goss_pool_options options{};
  options.struct_size = sizeof options;
  options.keep = keep;
  return goss_pool_create_with(comm, row_bytes, capacity, &options, pool);
}

goss_status goss_pool_create_with(goss_comm* comm, size_t row_bytes, size_t capacity, const goss_pool_options* options,
                                  goss_pool** pool) {
  return guard([&] {
    Communicator& communicator = comm_of(comm);
    const auto spec = [&] {
      required(pool, "pool");
      return pool_spec_of(row_bytes, capacity, options);
    };
    const std::shared_ptr<goss_pool> made(new goss_pool{*comm, {communicator, comm->pools_made, spec}});
    const std::lock_guard lock(comm->pools_mutex);
    ++comm->pools_made;
    comm->idle_keys->note(Use::chance);
    *pool = comm->pools.emplace_back(made).get();
  });
}

void goss_pool_destroy(goss_pool* pool) {
  if (pool == nullptr || pool->pool.comm().is_of_parent()) return;
  std::shared_ptr<goss_pool> owned;  // The pool may wait, and so ends after the lock.
  const std::lock_guard lock(pool->comm.pools_mutex);
  std::vector<std::shared_ptr<goss_pool>>& pools = pool->comm.pools;
  const auto place = std::ranges::find_if(pools, [pool](const auto& each) { return each.get() == pool; });
  owned = std::move(*place);
  pools.erase(place);
}

goss_status goss_pool_add(goss_pool* pool, const void* rows, size_t count) {
  return guard([&] {
    Pool& own_pool = pool_of(pool);
    HostView view;
    own_pool.add(count, [&]() -> Bytes { return bytes_at(view, rows, count * own_pool.row_bytes(), "rows"); });
  });
}

goss_status goss_pool_deal(goss_pool* pool) {
  return guard([&] { pool_of(pool).deal(); });
}

goss_status goss_pool_ideal(goss_pool* pool, goss_request** request) {
  return guard([&] {
    required(request, "request");
    *request = request_of(reinterpret_cast<goss_tensor*>(pool_of(pool).start_deal()));
  });
}

goss_status goss_pool_finish(goss_pool* pool) {
  return guard([&] { pool_of(pool).finish(); });
}

goss_status goss_pool_query(goss_pool* pool, goss_pool_info* info) {
  return guard([&] {
    Pool& own_pool = pool_of(pool);
    if (required(info, "info").struct_size < sizeof *info) {
      fail(Status::argument, "info has struct_size ", info->struct_size, ": set it to sizeof(goss_pool_info)");
    }
    PoolStream* const stream = own_pool.is_stream() ? &own_pool.stream("goss_pool_query") : nullptr;
    *info = {.struct_size = info->struct_size,
             .has_ended = stream != nullptr && stream->has_ended() ? 1 : 0,
             .dropped_rows = own_pool.queue_watch().dropped_rows(),
             .waits = own_pool.queue_watch().waits(),
             .model = stream != nullptr ? stream->model_number() : 0};
  });
}

goss_status goss_pool_publish(goss_pool* pool, const void* model, size_t bytes) {
  return guard([&] {
    PoolStream& stream = pool_of(pool).stream("goss_pool_publish");
    stream.expect_model(bytes, true);
    HostView view;
    stream.publish(bytes_at(view, model, bytes, "model"));
  });
}

goss_status goss_pool_fetch(goss_pool* pool, void* model, size_t bytes, int* is_new) {
  return guard([&] {
    PoolStream& stream = pool_of(pool).stream("goss_pool_fetch");
    stream.expect_model(bytes, false);
    required(static_cast<std::byte*>(model), "model");
    const bool has_come = stream.fetch([&](Bytes newest) { HostView().copy(model, newest.data(), bytes); });
    if (is_new != nullptr) *is_new = has_come ? 1 : 0;
  });
}

size_t goss_pool_count(goss_pool* pool) {
  std::size_t count = 0;
  if (pool != nullptr) guard([&] { count = pool_of(pool).size(); });
  if (pool != nullptr && pool->pool.comm().is_of_parent() && !pool->has_warned_of_fork.exchange(true)) {
    guard([&] {
      pool->pool.comm().team().log.warn("this process was forked, and cannot use its parent's pool, whose count is 0 ",
                                        "here: draw in the parent, or in a thread");
    });
  }
  return count;
}

goss_status goss_pool_draw(goss_pool* pool, void* rows, size_t count) {
  return guard([&] {
    Pool& own_pool = pool_of(pool);
    if (count > kMostElements / own_pool.row_bytes()) fail(Status::argument, "count ", count, " is too large");
    HostView view;
    own_pool.draw(bytes_at(view, rows, count * own_pool.row_bytes(), "rows"));
    view.write_back();
  });
}

goss_status goss_pool_save(goss_pool* pool, void* buffer, size_t capacity, size_t* bytes) {
  return guard([&] {
    required(bytes, "bytes");
    std::size_t needed = 0;
    HostView view;
    pool_of(pool).save([&](std::size_t size) {
      needed = size;
      if (buffer == nullptr) return MutableBytes();
      if (capacity < needed) fail(Status::argument, "capacity is ", capacity, " bytes; the pool's state has ", needed);
      return bytes_at(view, buffer, needed, "buffer");
    });
    if (buffer != nullptr) view.write_back();
    *bytes = needed;
  });
}

goss_status goss_pool_load(goss_pool* pool, const void* states, size_t bytes) {
  return guard([&] {
    HostView view;
    pool_of(pool).load([&]() -> Bytes { return bytes_at(view, states, bytes, "states"); });
  });
}
