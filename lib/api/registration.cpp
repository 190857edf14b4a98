#include <cstring>

#include "lib/api/guard.hpp"

using namespace gossamer;

namespace {

/// A mistake of the caller's becomes the refusal, of which the other ranks are to hear.
Registration registration_of(const goss_tensor_descriptor& descriptor) {
  Registration wanted;
  try {
    wanted.name = &required(descriptor.name, "name");
    std::underlying_type_t<goss_dtype> dtype{};  // callers may have put any number there
    std::memcpy(&dtype, &descriptor.dtype, sizeof dtype);
    wanted.shape = shape_of(static_cast<goss_dtype>(dtype), descriptor.ndim, descriptor.dims);
    wanted.codec = text_of(descriptor.codec);
  } catch (const Error& error) {
    wanted.refusal = error.what();
  }
  return wanted;
}

/// Those of programs that were built with another version may be longer or shorter.
std::vector<Registration> registrations_of(const goss_tensor_descriptor* descriptors, int count) {
  std::vector<Registration> all;
  if (count < 0) fail(Status::argument, "count is ", count);
  if (count == 0) return all;
  const std::size_t size = required(descriptors, "descriptors").struct_size;
  if (size < sizeof(goss_tensor_descriptor)) {
    fail(Status::argument, "descriptors[0].struct_size is ", size, "; set it to sizeof(goss_tensor_descriptor)");
  }
  const auto* place = reinterpret_cast<const std::byte*>(descriptors);
  for (int i = 0; i < count; ++i, place += size) {
    all.push_back(registration_of(*reinterpret_cast<const goss_tensor_descriptor*>(place)));
  }
  return all;
}

Communicator& registering(goss_comm* comm, std::string_view function) {
  Communicator& communicator = comm_of(comm);
  communicator.expect_not_begun(function);
  return communicator;
}

}  // namespace

goss_tensor* gossamer::handle_of(TensorSlot& slot, const goss_comm& comm) {
  slot.idle_keys = comm.idle_keys.get();
  const Config& config = slot.tensor->team().config;
  const bool compresses_anywhere = config.shrinks && config.gossip().in_fragments();  // even within one host
  slot.idle_keys->note_codec(slot.codec,
                             compresses_anywhere ? slot.tensor->plan().registered_codec() : slot.tensor->codec_spec(),
                             slot.tensor->shape().count());
  if (slot.tensor->shape().dims.size() > 1) slot.idle_keys->note(Use::shapes);
  if (slot.tensor->role().bucket) slot.idle_keys->note(Use::bucket);
  return reinterpret_cast<goss_tensor*>(&slot);
}

goss_status goss_tensor_create(goss_comm* comm, const char* name, goss_dtype dtype, int ndim, const size_t* dims,
                               const char* codec, goss_tensor** tensor) {
  return guard([&] {
    Communicator& communicator = registering(comm, "goss_tensor_create");
    required(tensor, "tensor");
    Registration wanted{&required(name, "name"), shape_of(dtype, ndim, dims), std::string(text_of(codec))};
    *tensor = handle_of(communicator.create_tensor(std::move(wanted)), *comm);
  });
}

goss_status goss_tensor_create_packed(goss_comm* comm, const char* name, goss_dtype dtype, int count,
                                      const size_t* sides, const char* codec, goss_tensor** tensor) {
  return guard([&] {
    Communicator& communicator = registering(comm, "goss_tensor_create_packed");
    required(tensor, "tensor");
    if (count < 0) fail(Status::argument, "count is ", count);
    if (count > 0) required(sides, "sides");
    std::size_t elements = 0;
    Registration wanted{&required(name, "name"), shape_of(dtype, 1, &elements), std::string(text_of(codec))};
    for (int i = 0; i < count; ++i, sides += 2) {
      elements += shape_of(dtype, 2, sides).count();
      wanted.shape = shape_of(dtype, 1, &elements);  // This refuses a large sum before the next sum can overflow.
      wanted.matrices.append(sides[0], sides[1]);
    }
    comm->idle_keys->note(Use::shapes);
    *tensor = handle_of(communicator.create_tensor(std::move(wanted)), *comm);
  });
}

goss_status goss_tensor_create_all(goss_comm* comm, int count, const goss_tensor_descriptor* descriptors,
                                   goss_tensor** tensors) {
  return guard([&] {
    Communicator& communicator = registering(comm, "goss_tensor_create_all");
    std::vector<Registration> wanted = registrations_of(descriptors, count);
    if (count > 0) required(tensors, "tensors");
    for (TensorSlot* const slot : communicator.create_tensors(CallHeader::Kind::registration, wanted)) {
      *tensors++ = handle_of(*slot, *comm);
    }
  });
}

goss_status goss_tensor_create_sharded(goss_comm* comm, const char* name, goss_dtype dtype, int ndim,
                                       const size_t* dims, size_t rows, const char* codec, goss_tensor** tensor) {
  return guard([&] {
    Communicator& communicator = registering(comm, "goss_tensor_create_sharded");
    required(tensor, "tensor");
    Registration wanted = registration_of({sizeof(goss_tensor_descriptor), name, dtype, ndim, dims, codec});
    if (ndim == 0) wanted.refusal = "ndim is 0, and a sharded tensor needs rows";
    wanted.rows = rows;
    *tensor = handle_of(*communicator.create_tensors(CallHeader::Kind::sharded_registration, {&wanted, 1})[0], *comm);
  });
}

void goss_tensor_destroy(goss_tensor* tensor) {
  auto* const slot = reinterpret_cast<TensorSlot*>(tensor);
  if (slot == nullptr || slot->array || slot->comm->is_of_parent()) return;
  slot->comm->destroy_tensor(*slot);
}
