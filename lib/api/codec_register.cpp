// The functions by which a program adds a codec to the registry.
#include <algorithm>
#include <cstddef>
#include <cstring>
#include <mutex>

#include "lib/api/guard.hpp"
#include "lib/api/own_codec.hpp"

using namespace gossamer;

namespace {

/// All definitions that have been registered, and are not withdrawn. The object outlives the threads of the library.
struct Definitions {
  static Definitions& all() {
    static auto* const kAll = new Definitions;
    return *kAll;
  }

  std::mutex mutex;
  std::vector<std::shared_ptr<CodecDefinition>> list;
};

void expect_free_name(std::string_view name) {
  const auto is_letter = [](char each) { return each >= 'a' && each <= 'z'; };
  const auto is_valid = [&](char each) { return is_letter(each) || (each >= '0' && each <= '9') || each == '_'; };
  if (name.empty() || name.size() > 64 || !is_letter(name.front()) || !std::ranges::all_of(name, is_valid)) {
    fail(Status::argument, "'", name, "' is no name for a codec: begin with a letter, and take up to 64 of a to z, ",
         "0 to 9 and _");
  }
  if (name == "auto" || std::ranges::find(codecs(), name, &CodecEntry::name) != codecs().end()) {
    fail(Status::argument, "the library has a codec ", name, ": take another name, such as my_", name);
  }
}

/// The fields beyond `struct_size` count as zeros.
std::shared_ptr<CodecDefinition> definition_of(const goss_codec& given) {
  constexpr std::size_t kFirstSize = offsetof(goss_codec, context) + sizeof(void*);
  if (given.struct_size < kFirstSize) {
    fail(Status::argument, "struct_size is ", given.struct_size, ": set it to sizeof(goss_codec)");
  }
  goss_codec codec{};
  std::memcpy(&codec, &given, std::min(given.struct_size, sizeof codec));
  expect_free_name(&required(codec.name, "name"));
  if (codec.encode == nullptr || codec.decode == nullptr) fail(Status::argument, "encode or decode is NULL");
  if (!(codec.bits >= 0 && codec.bits <= 32)) {
    fail(Status::argument, "bits is ", codec.bits, ": give the usual bits for a value, up to 32");
  }
  auto definition = std::make_shared<CodecDefinition>();
  definition->name = codec.name;
  definition->version = text_of(codec.version);
  definition->given = codec;
  if (codec.bits == 0) definition->given.bits = 8;
  return definition;
}

}  // namespace

goss_status goss_codec_register(const goss_codec* codec) {
  return guard([&] {
    const std::shared_ptr<CodecDefinition> definition = definition_of(required(codec, "codec"));
    const auto make = [definition](const Options& /*options*/, const Shape& shape) -> std::unique_ptr<TensorCodec> {
      return make_own_codec(definition, shape);
    };
    const std::lock_guard lock(Definitions::all().mutex);
    for (const std::shared_ptr<CodecDefinition>& each : Definitions::all().list) {
      if (each->name == definition->name) each->is_replaced = true;
    }
    Definitions::all().list.push_back(definition);
    add_codec({.name = definition->name,
               .summary = "",
               .error_feedback = true,
               .error = 1,
               .make = make,
               .take_warning = [definition] { return definition->take_warning(); }});
  });
}

void goss_codec_unregister(const char* name) {
  const std::lock_guard lock(Definitions::all().mutex);
  remove_codec(text_of(name));
  std::erase_if(Definitions::all().list, [name](const std::shared_ptr<CodecDefinition>& each) {
    if (each->name != text_of(name)) return false;
    const std::lock_guard callbacks(each->mutex);
    each->is_withdrawn = true;
    return true;
  });
}
