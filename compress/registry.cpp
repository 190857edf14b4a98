#include <algorithm>
#include <array>
#include <atomic>
#include <deque>
#include <map>
#include <mutex>

#include "base/error.hpp"
#include "compress/codec.hpp"

/// Every codec, in the order of `gossamer info`. A new one is a line here and a source file that defines
/// <name>_entry().
#define GOSSAMER_CODECS(X) \
  X(identity)              \
  X(fp16)                  \
  X(bf16)                  \
  X(fp8)                   \
  X(int8)                  \
  X(natural)               \
  X(efsign)                \
  X(onebit)                \
  X(three_lc)              \
  X(int4)                  \
  X(dettmers8)             \
  X(inceptionn)            \
  X(terngrad)              \
  X(qsgd)                  \
  X(natural_dithering)     \
  X(lpc)                   \
  X(thc)                   \
  X(signsgd)               \
  X(signum)                \
  X(topk)                  \
  X(threshold)             \
  X(aji)                   \
  X(dgc)                   \
  X(sgc)                   \
  X(variance)              \
  X(stc)                   \
  X(qsparse)               \
  X(wangni)                \
  X(gtopk)                 \
  X(oktopk)                \
  X(strom)                 \
  X(dryden)                \
  X(sketchml)              \
  X(randomk)               \
  X(randomblock)           \
  X(sketch)                \
  X(powersgd)              \
  X(lowrank)               \
  X(gradzip)               \
  X(gradiveq)              \
  X(atomo)

namespace gossamer {

#define GOSSAMER_DECLARE(name) CodecEntry name##_entry() noexcept;
GOSSAMER_CODECS(GOSSAMER_DECLARE)
#undef GOSSAMER_DECLARE

namespace {

#define GOSSAMER_CALL(name) name##_entry(),
const std::array kCodecs = {GOSSAMER_CODECS(GOSSAMER_CALL)};
#undef GOSSAMER_CALL

/// The codecs that the program has added. The object outlives the threads of the library.
struct AddedCodecs {
  static AddedCodecs& all() {
    static auto* const kAll = new AddedCodecs;
    return *kAll;
  }

  std::mutex mutex;
  std::deque<CodecEntry> entries;
  std::map<std::string_view, const CodecEntry*> by_name;
};

constexpr Key kReduce = {"reduce", "steps",
                         "how payloads are summed. steps: each hop forms a sum. allgather: every rank's payload goes "
                         "to every rank. auto: whichever sends fewer bytes"};

constexpr Key kDenseCalls = {"dense_calls", "0",
                             "the number of initial all-reduces that stay uncompressed, 0 to 1000000000"};

Options options_for(const CodecEntry& entry, const Spec& spec) {
  return Options("codec " + std::string(entry.name), spec, keys_of(entry));
}

/// Names of the values that reduce= has for this codec.
std::vector<std::string_view> reductions(const CodecEntry& entry) {
  std::vector<std::string_view> names = {"steps"};
  for (const Alternative& each : entry.alternatives) {
    if (each.key == "reduce" && each.value != "steps") names.push_back(each.value);
  }
  names.insert(names.end(), {"allgather", "auto"});
  return names;
}

// Order of memory: this count publishes nothing. Who sees it change looks the codec up under the mutex.
std::atomic<std::uint64_t> additions = 0;

/// The value of reduce=, checked.
std::string reduction_of(const CodecEntry& entry, const Options& options) {
  std::string value = options.text("reduce");
  const std::vector<std::string_view> known = reductions(entry);
  if (std::find(known.begin(), known.end(), value) == known.end()) options.refuse("reduce", "one of " + join(known));
  return value;
}

}  // namespace

bool can_be_gathered(TensorCodec& codec) noexcept {
  Codec* stepwise = codec.stepwise();
  if (stepwise == nullptr || stepwise->in_place() != nullptr) return false;
  const MergeableCodec* merging = stepwise->mergeable();
  return merging == nullptr || !merging->finishes();
}

std::span<const CodecEntry> codecs() noexcept {
  return kCodecs;
}

void add_codec(CodecEntry entry) {
  AddedCodecs& added = AddedCodecs::all();
  const std::lock_guard lock(added.mutex);
  const CodecEntry& kept = added.entries.emplace_back(std::move(entry));
  added.by_name[kept.name] = &kept;
  ++additions;
}

std::uint64_t codec_additions() noexcept {
  return additions.load(std::memory_order_relaxed);
}

void remove_codec(std::string_view name) noexcept {
  const std::lock_guard lock(AddedCodecs::all().mutex);
  AddedCodecs::all().by_name.erase(name);
}

const CodecEntry& find_codec(std::string_view name) {
  std::vector<std::string_view> known;
  for (const CodecEntry& entry : kCodecs) {
    if (entry.name == name) return entry;
    known.push_back(entry.name);
  }
  const std::lock_guard lock(AddedCodecs::all().mutex);
  for (const auto& [added, entry] : AddedCodecs::all().by_name) {
    if (added == name) return *entry;
    known.push_back(added);
  }
  refuse_unknown("codec", name, known);
}

std::vector<Key> keys_of(const CodecEntry& entry) {
  std::vector<Key> keys(entry.keys.begin(), entry.keys.end());
  keys.push_back(
      {"ef", entry.error_feedback ? "on" : "off", "whether error feedback keeps what the codec drops: on or off"});
  keys.push_back(kDenseCalls);
  const auto declared = [](const Key& key) { return key.name == kReduce.name; };
  if (std::none_of(keys.begin(), keys.end(), declared)) keys.push_back(kReduce);
  return keys;
}

CodecChoice make_codec(std::string_view text, const Shape& shape, std::size_t min_compress) {
  const Spec spec = Spec::parse(text);
  const CodecEntry& entry = find_codec(spec.name);
  const Options options = options_for(entry, spec);
  const std::string reduce = reduction_of(entry, options);
  const auto dense_calls = static_cast<std::uint32_t>(options.integer(kDenseCalls.name, 0, 1000000000));
  const CodecEntry& identity = kCodecs.front();
  const bool uncompressed = shape.count() < min_compress || (entry.needs_matrix && shape.dims.size() < 2);
  if (uncompressed && &entry != &identity) {
    // The options are checked all the same, those of a matrix codec for an empty matrix: rank=0 is an error for every
    // tensor, a rank above the sides of a small tensor is not.
    static_cast<void>(entry.make(options, entry.needs_matrix ? Shape{shape.dtype, {0, 0}} : shape));
    return {identity.make(options_for(identity, Spec{"identity", {}, {}}), shape), false, false, "identity"};
  }
  const bool gathered = reduce == "allgather";
  CodecChoice choice{entry.make(options, shape), options.flag("ef"), gathered,
                     std::string(text),          reduce == "auto",   dense_calls};
  if (gathered && !can_be_gathered(*choice.codec)) {
    fail(Status::argument, "codec ", entry.name, ": reduce=allgather is not valid; its sums are formed in steps only");
  }
  return choice;
}

}  // namespace gossamer
