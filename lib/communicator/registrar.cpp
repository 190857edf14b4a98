#include "lib/communicator/registrar.hpp"

#include "compress/common_codec.hpp"
#include "lib/host/common_slots.hpp"
#include "lib/outer/fragments.hpp"
#include "lib/plan/sums/host_sum.hpp"
#include "lib/plan/tensor_memory.hpp"
#include "lib/team/automatic_codec.hpp"
#include "lib/team/proxies.hpp"
#include "lib/team/shared_memory.hpp"

namespace gossamer {
namespace {

constexpr std::size_t kLongestBundled = 4096;  // To copy more elements takes as long as messages of their own.

std::vector<std::shared_ptr<HostBoard>> boards_for(TeamCall& call, std::span<const Registration> wanted,
                                                   const std::shared_ptr<CommonSlots>& common) {
  if (!call.team().host || wanted.empty()) return std::vector<std::shared_ptr<HostBoard>>(wanted.size());
  std::vector<HostBoard::Layout> layouts;
  for (const Registration& each : wanted) {
    layouts.push_back(each.rows ? sharded_board_layout(call.team(), each.shape)
                                : board_layout(call.team(), each.shape, each.choice));
  }
  return open_boards(call, sentence("'", wanted.front().name, wanted.size() == 1 ? "'" : "' and others"), layouts,
                     common);
}

/// Collective, for ranks that have compared their registrations.
Shards shards_for(TeamCall& call, const Registration& wanted) {
  expect_allowed(Refused::sharding, {call.team().config, false, {.name = wanted.name, .codec = wanted.choice.spec}});
  Shards shards(wanted.name, wanted.shape, call.gather(wanted.rows.value()));
  connect_proxies(call);
  return shards;
}

std::string name_of_bucket(const ArrayPlace& list, const std::string& codec) {
  return list.name() + " by " + codec;
}

/// The first tensor that is larger than the memory gets a refusal, of which the other ranks hear.
std::optional<Error> refuse_too_large(std::span<Registration> wanted) {
  for (Registration& each : wanted) {
    std::optional<Error> excess = excess_of_memory(each.name, each.shape);
    if (!excess) continue;
    each.refusal = excess->what();
    return excess;
  }
  return std::nullopt;
}

}  // namespace

Registrar::Registrar(const Team& team) : team_(team) {
  if (!team.host) return;
  TeamCall call(team, CallHeader::Kind::registration);
  const std::vector<std::shared_ptr<HostBoard>> boards =
      open_boards(call, "calls without a tensor", {unregistered_board_layout(team), common_slots_layout(team)});
  unregistered_board_ = boards.front();
  common_slots_ = std::make_shared<CommonSlots>(boards.back());
}

// ---- Names ----------------------------------------------------------------------------------------------------------

/// Returns the tensor's own name, and the names that its fragments would have.
std::vector<std::string> Registrar::names_of(const std::string& name) const {
  std::vector<std::string> names = {name};
  for (std::size_t i = 0; team_.gossip.in_fragments() && i < team_.gossip.fragments; ++i) {
    names.push_back(Fragments::name_of(name, i));
  }
  return names;
}

void Registrar::take_name(Registration& wanted) {
  if (wanted.name.empty()) fail(Status::argument, "a tensor needs a name of at least one character");
  const std::lock_guard lock(mutex_);
  for (const std::string& each : names_of(wanted.name)) {
    const auto place = names_.find(Tag::id_of(each));
    if (place == names_.end()) continue;
    if (place->second == each) {
      fail(Status::argument, "a tensor named '", each, "' exists already; choose another name, or destroy that tensor ",
           "first (in C++ by `tensor = {}`)");
    }
    fail(Status::argument, "the names '", each, "' and '", place->second, "' have the same 32-bit hash; rename one");
  }
  add_name(wanted.name);
  wanted.has_name = true;
}

/// The caller has locked mutex_.
void Registrar::add_name(const std::string& name) {
  for (const std::string& each : names_of(name)) names_.emplace(Tag::id_of(each), each);
}

void Registrar::free_name(const std::string& name) {
  const std::lock_guard lock(mutex_);
  for (const std::string& each : names_of(name)) names_.erase(Tag::id_of(each));
}

void Registrar::free_buckets(const ArrayPlace& list) {
  const std::string start = name_of_bucket(list, "");
  const std::lock_guard lock(mutex_);
  auto bucket = buckets_.lower_bound(start);
  for (; bucket != buckets_.end() && bucket->first.starts_with(start); bucket = buckets_.erase(bucket)) {
    for (const std::string& each : names_of(bucket->first)) names_.erase(Tag::id_of(each));
  }
}

// ---- Registered tensors ---------------------------------------------------------------------------------------------

Registrar::Tensors Registrar::make_tensors(TeamCall& call, std::span<Registration> wanted, bool are_alike) {
  return freeing_names_on_error(wanted, [&] {
    const std::optional<Error> excess = refuse_too_large(wanted);
    for (Registration& each : wanted) allocating_for(each.name, each.shape, [&] { prepare(each); });
    const auto compare = [&] {
      if (!are_alike) compare_registrations(call, wanted);
    };
    if (excess) {
      error_of(compare);  // It tells the other ranks.
      throw Error(*excess);
    }
    compare();
    for (const Registration& each : wanted) each.expect_accepted();
    for (Registration& each : wanted) {
      if (each.rows) each.shards = shards_for(call, each);
    }
    return make_each(wanted, boards_for(call, wanted, common_slots_));
  });
}

Registrar::Tensors Registrar::make_alone(std::span<Registration> wanted) {
  return freeing_names_on_error(wanted, [&] {
    if (const std::optional<Error> excess = refuse_too_large(wanted)) throw Error(*excess);
    for (Registration& each : wanted) allocating_for(each.name, each.shape, [&] { prepare(each); });
    for (const Registration& each : wanted) each.expect_accepted();
    return make_each(wanted, std::vector<std::shared_ptr<HostBoard>>(wanted.size()));
  });
}

Registrar::Tensors Registrar::freeing_names_on_error(std::span<Registration> wanted, FunctionRef<Tensors()> make) {
  try {
    return make();
  } catch (...) {
    for (const Registration& each : wanted) {
      if (each.has_name) free_name(each.name);
    }
    throw;
  }
}

Registrar::Tensors Registrar::make_each(std::span<Registration> wanted,
                                        std::vector<std::shared_ptr<HostBoard>> boards) {
  Tensors tensors;
  for (std::size_t i = 0; i < wanted.size(); ++i) {
    allocating_for(wanted[i].name, wanted[i].shape,
                   [&] { tensors.push_back(make_tensor(wanted[i], std::move(boards[i]))); });
  }
  return tensors;
}

/// Takes the name and chooses the codec, or notes why this rank cannot register the tensor.
void Registrar::prepare(Registration& wanted) {
  if (!wanted.refusal.empty()) return;
  const Config& config = team_.config;
  try {
    if (!wanted.has_name) take_name(wanted);
    const bool takes_mix_codec = wanted.codec.empty() && !config.mix_codec.empty() && !wanted.rows && !wanted.array;
    wanted.sums_exactly |= takes_mix_codec;
    const std::string_view spec =
        takes_mix_codec ? config.mix_codec : choose_codec(team_, wanted.codec, wanted.shape, &wanted.reason);
    // The codec need not shrink a tensor that it compresses as a part of the model.
    const bool is_part = config.granularity == Granularity::model && !wanted.rows &&
                         belongs_in_bucket(wanted, codec_of_shares(std::string(spec), wanted.shape, 1));
    wanted.choice = wanted.codec.empty() && !is_part
                        ? make_common_codec(spec, wanted.shape, config.min_compress, &wanted.reason)
                        : make_codec(spec, wanted.shape, wanted.is_carried ? 0 : config.min_compress);
  } catch (const Error& error) {
    if (error.status() != Status::argument) throw;
    wanted.refusal = error.what();
  }
}

std::unique_ptr<Tensor> Registrar::make_tensor(Registration& wanted, std::shared_ptr<HostBoard> board) {
  const std::string codec = wanted.choice.spec;
  if (!wanted.reason.empty() && team_.rank == 0)
    team_.log.info("codec ", codec, " for '", wanted.name, "': ", wanted.reason);
  PlanSpec spec{wanted.name, wanted.shape, std::move(wanted.choice), std::move(board)};
  spec.is_between_ranks = team_.host && !spec.board;
  spec.shards = std::move(wanted.shards);
  spec.matrices = std::move(wanted.matrices);
  spec.sums_exactly = wanted.sums_exactly;
  const std::lock_guard lock(mutex_);
  Tensor::Role role{.generation = generations_[Tag::id_of(wanted.name)]++};
  if (!spec.shards && belongs_in_bucket(wanted, codec)) join_bucket(spec, wanted.array, role);
  if (role.bucket) {
    spec.codec = make_codec("identity", spec.shape);
    spec.codec.spec = codec;
    spec.board = nullptr;  // Only the bucket's vector sums, and takes a board for that.
  }
  return std::make_unique<Tensor>(team_, std::move(spec), std::move(role));
}

bool Registrar::belongs_in_bucket(const Registration& wanted, const std::string& codec) const {
  const Shape& shape = wanted.shape;
  if (team_.config.granularity == Granularity::tensor) return false;
  if (team_.config.granularity == Granularity::bundle) {
    if (wanted.array) return false;  // The small arrays of a list travel together anyway.
    return codec == "identity" && shape.dtype == DType::float32 && shape.count() <= kLongestBundled;
  }
  const bool stays_exact = compresses_sums(team_, codec) && team_.host->group().hosts == 1;
  return !stays_exact &&
         make_codec(codec, {DType::float32, {std::max<std::size_t>(shape.count(), 1)}}).spec != "identity";
}

/// Leaves `role` as it is if the bucket has had its first call. A list of arrays has its own buckets, since its
/// call blocks. The caller has locked mutex_.
void Registrar::join_bucket(const PlanSpec& spec, const std::optional<ArrayPlace>& array, Tensor::Role& role) {
  const std::string& codec = spec.codec.spec;
  const std::string name = array                 ? name_of_bucket(*array, codec)
                           : codec == "identity" ? "the bundle"
                                                 : "model of " + codec;
  std::shared_ptr<Bucket>& bucket = buckets_[name];
  if (!bucket) {
    bucket = std::make_shared<Bucket>(team_, name, codec);
    add_name(bucket->name());
  }
  role.member = bucket->add(spec);
  if (role.member != nullptr) role.bucket = bucket;
}

// ---- All-reduces without a tensor -----------------------------------------------------------------------------------

std::unique_ptr<Tensor> Registrar::make_unregistered(const UnregisteredKind& kind) {
  const Shape shape{kind.dtype, {kind.count}};
  const std::string_view codec = choose_codec(team_, kind.codec, shape);
  // Random streams depend on the name, which is therefore the same on all ranks that make the same call.
  const std::string name = sentence(kind.count, " ", name_of(kind.dtype, kind.reduction), " by ", codec);
  // The bucket of an average serves many lists, and each call brings its own title.
  PlanSpec spec{kind.reduction == Reduction::bucket ? "" : name, shape,
                without_memory(make_codec(codec, shape, team_.config.min_compress)), unregistered_board_};
  spec.unregistered.emplace(kind.reduction, team_.host ? &turns_ : nullptr);
  return allocating_for("", shape, [&] { return std::make_unique<Tensor>(team_, std::move(spec), Tensor::Role()); });
}

}  // namespace gossamer
