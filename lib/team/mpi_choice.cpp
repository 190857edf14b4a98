#include "lib/team/mpi_choice.hpp"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <utility>
#include <vector>

#include "lib/bootstrap/all_or_none.hpp"
#include "lib/device/cuda_driver.hpp"
#include "transport/mpi/carrier.hpp"
#include "transport/site.hpp"

namespace gossamer {
namespace {

/// Why a rank refuses MPI. Of the ranks' obstacles the last in this list is named.
enum class MpiObstacle : std::uint8_t { none, threads, interface, other_transport, not_offered, on_failure };

std::string_view way_around(MpiObstacle obstacle) noexcept {
  constexpr std::array<std::string_view, 6> kWays = {
      "",
      "ask MPI_Init_thread for MPI_THREAD_MULTIPLE, which CUDA and Python need for it, or write transport=mpi",
      "leave out interface=, which keeps the messages off MPI",
      "leave the transport to `auto` on all ranks",
      "make the communicator from an MPI communicator",
      "that transport does not go with on_failure=continue or shrink"};
  return kWays[static_cast<std::size_t>(obstacle)];
}

/// What a rank tells the other ranks.
struct MpiVote {
  MpiObstacle obstacle = MpiObstacle::not_offered;
  MpiReason reason = MpiReason::none;
  bool allows_own_threads = false;
  bool has_progress = false;
};

/// A program that names a device wants that device, which MPI cannot be told. Calls on CUDA streams need a thread of
/// the library.
MpiObstacle mpi_obstacle_of(const Config& config, bool lacks_threads) {
  const std::string transport = Spec::parse(config.transport).name;
  if (config.survives || config.shrinks) return MpiObstacle::on_failure;
  if (config.encrypt == Encrypt::on || (transport != "mpi" && transport != "auto")) return MpiObstacle::other_transport;
  if (transport == "mpi") return MpiObstacle::none;
  return !config.interface.empty() ? MpiObstacle::interface : lacks_threads ? MpiObstacle::threads : MpiObstacle::none;
}

/// A wrong guess costs only speed.
mpi::Network network_of_mpi() {
  if (has_rdma_device()) return mpi::Network::rdma;
  return std::getenv("OMPI_COMM_WORLD_RANK") != nullptr ? mpi::Network::tcp_of_open_mpi : mpi::Network::tcp;
}

std::string mpi_remark_on(MpiReason reason) {
  constexpr std::array<std::string_view, 5> kReasons = {"", "a rank has no UCX", "a host has Omni-Path",
                                                        "a host has EFA", "a host has Slingshot"};
  return reason == MpiReason::named ? "" : sentence(", since ", kReasons[static_cast<std::size_t>(reason)]);
}

constexpr std::string_view kWhyPolling =
    "progress=polling, since messages go by MPI, whose thread level is below MPI_THREAD_MULTIPLE";

}  // namespace

MpiReason mpi_reason_of_host(const std::string& system) {
  constexpr std::array kReasons = {MpiReason::none, MpiReason::omni_path, MpiReason::efa, MpiReason::slingshot};
  const MpiReason reason = kReasons[static_cast<std::size_t>(ForeignFabric::find(system).kind)];
  return reason == MpiReason::none && !lack_of_ucx().empty() ? MpiReason::no_ucx : reason;
}

MpiChoice::MpiChoice(Bootstrap& bootstrap) {
  all_or_none<MpiVote>(bootstrap, [](MpiVote& /*refusal*/) {});
}

MpiChoice::MpiChoice(Bootstrap& bootstrap, const goss_messages& messages, std::string_view config,
                     FunctionRef<MpiReason()> of_host)
    : is_offered_(true) {
  double timeout_seconds = 0;
  const std::vector<MpiVote> votes = all_or_none<MpiVote>(bootstrap, [&](MpiVote& mine) {
    const Config parsed = Config::parse(config);
    timeout_seconds = parsed.call_timeout_seconds;
    mine.allows_own_threads = messages.threads == GOSS_THREAD_MULTIPLE && messages.is_simulated == 0;
    mine.has_progress = messages.progress != nullptr && messages.is_simulated == 0 && bootstrap.size() > 1;
    const bool needs_threads = messages.needs_threads != 0 || (!parsed.prefers_host_memory && CudaDriver::is_loaded());
    mine.obstacle = mpi_obstacle_of(parsed, needs_threads && !mine.allows_own_threads);
    if (mine.obstacle != MpiObstacle::none) return;
    const bool is_named = Spec::parse(parsed.transport).name == "mpi";
    mine.reason = is_named ? MpiReason::named : bootstrap.size() > 1 ? of_host() : MpiReason::none;
  });
  const MpiReason reason = std::ranges::max(votes, {}, &MpiVote::reason).reason;
  const MpiObstacle obstacle = std::ranges::max(votes, {}, &MpiVote::obstacle).obstacle;
  if (reason == MpiReason::none || obstacle != MpiObstacle::none) {
    way_to_mpi_ = way_around(obstacle);
    if (std::ranges::all_of(votes, &MpiVote::has_progress)) {
      all_or_none(bootstrap, [&] { idle_hook_ = mpi_progress(messages); });
    }
    return;
  }
  const auto first_without_threads = std::ranges::find(votes, false, &MpiVote::allows_own_threads);
  if (first_without_threads != votes.end())
    first_without_threads_ = static_cast<int>(first_without_threads - votes.begin());
  forbids_own_threads_ = !votes[static_cast<std::size_t>(bootstrap.rank())].allows_own_threads;
  const mpi::EndpointSettings settings{
      .network = messages.is_simulated != 0 ? mpi::Network::rdma : network_of_mpi(),
      .remark = sentence(mpi_remark_on(reason), forbids_own_threads_ ? sentence("\n  ", kWhyPolling) : "")};
  all_or_none(bootstrap,
              [&] { bootstrap.carrier = mpi_carrier(messages, bootstrap.rank(), timeout_seconds, settings); });
}

Config MpiChoice::configuration(std::string_view text, int rank) const {
  Config config = Config::parse(text);
  if (const Spec transport = Spec::parse(config.transport); transport.name == "mpi") {
    static_cast<void>(Options("transport mpi", transport, {}));  // It refuses all keys.
    if (!is_offered_) {
      fail(Status::argument, "transport=mpi needs the program's MPI: make the communicator by goss_comm_create_mpi, ",
           "in Fortran or Python from an MPI communicator. A program that does so already must be compiled again, ",
           "with this version's gossamer_mpi.h or gossamer_mpi.F90");
    }
  }
  config.idle_hook = idle_hook_;
  const MpiObstacle own = config.survives || config.shrinks ? MpiObstacle::on_failure : MpiObstacle::not_offered;
  config.way_to_mpi = is_offered_ ? way_to_mpi_ : way_around(own);
  config.starts_may_block = first_without_threads_.has_value();
  if (!forbids_own_threads_) return config;
  if (rank == first_without_threads_ && config.progress_thread) {
    const Log log(rank, config.log);
    const bool is_expected = Spec::parse(config.transport).name == "mpi" && Config::value_of("progress", text).empty();
    is_expected ? log.info(kWhyPolling) : log.warn(kWhyPolling, "; progress=polling spares this warning");
  }
  config.finishes_at_start = std::exchange(config.progress_thread, false);
  config.own_threads_send = false;
  return config;
}

}  // namespace gossamer
