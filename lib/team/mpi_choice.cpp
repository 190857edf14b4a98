#include "lib/team/mpi_choice.hpp"

#include <glob.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <vector>

#include "lib/bootstrap/all_or_none.hpp"
#include "lib/device/cuda_driver.hpp"
#include "transport/mpi/carrier.hpp"
#include "transport/site.hpp"

namespace gossamer {
namespace {

/// What a rank tells the other ranks.
struct MpiVote {
  bool allows = false;
  MpiReason reason = MpiReason::none;
  bool allows_own_threads = false;
};

bool any_file_matches(const std::string& pattern) {
  glob_t found{};
  const bool any = ::glob(pattern.c_str(), GLOB_NOSORT, nullptr, &found) == 0;
  ::globfree(&found);
  return any;
}

/// A program that names a device wants that device, which MPI cannot be told.
MpiVote mpi_vote_of(const Config& config, int ranks, MpiReason of_host) {
  const std::string transport = Spec::parse(config.transport).name;
  if (config.survives || config.shrinks || config.encrypt == Encrypt::on) return {};
  if (transport == "mpi") return {.allows = true, .reason = MpiReason::named};
  return {.allows = transport == "auto" && config.interface.empty() && ranks > 1, .reason = of_host};
}

/// A wrong guess costs only speed.
mpi::Network network_of_mpi(MpiReason of_host) {
  if (of_host == MpiReason::slingshot || any_file_matches("/sys/class/infiniband/*")) return mpi::Network::rdma;
  return std::getenv("OMPI_COMM_WORLD_RANK") != nullptr ? mpi::Network::tcp_of_open_mpi : mpi::Network::tcp;
}

std::string_view mpi_remark_on(MpiReason reason) noexcept {
  constexpr std::array<std::string_view, 5> kRemarks = {"", ", since a rank has no UCX", ", since a host has Omni-Path",
                                                        ", since a host has Slingshot", ""};
  return kRemarks[static_cast<std::size_t>(reason)];
}

constexpr std::string_view kWhyPolling =
    "progress=polling, since messages go by MPI, whose thread level is below MPI_THREAD_MULTIPLE";

}  // namespace

MpiReason mpi_reason_of_host(const std::string& classes) {
  if (any_file_matches(classes + "/cxi/*")) return MpiReason::slingshot;
  if (any_file_matches(classes + "/infiniband/hfi1*")) return MpiReason::omni_path;
  return lack_of_ucx().empty() ? MpiReason::none : MpiReason::no_ucx;
}

MpiChoice::MpiChoice(Bootstrap& bootstrap) {
  all_or_none<MpiVote>(bootstrap, [](MpiVote& /*refusal*/) {});
}

MpiChoice::MpiChoice(Bootstrap& bootstrap, const goss_messages& messages, std::string_view config, MpiReason of_host)
    : is_offered_(true) {
  double timeout_seconds = 0;
  const std::vector<MpiVote> votes = all_or_none<MpiVote>(bootstrap, [&](MpiVote& mine) {
    const Config parsed = Config::parse(config);
    timeout_seconds = parsed.timeout_seconds;
    mine = mpi_vote_of(parsed, bootstrap.size(), of_host);
    mine.allows_own_threads = messages.threads == GOSS_THREAD_MULTIPLE && messages.is_simulated == 0;
    // Calls on CUDA streams need a thread of the library.
    if (!mine.allows_own_threads && CudaDriver::is_loaded() && mine.reason != MpiReason::named) mine.allows = false;
  });
  const MpiReason reason = std::ranges::max(votes, {}, &MpiVote::reason).reason;
  if (reason == MpiReason::none || !std::ranges::all_of(votes, &MpiVote::allows)) return;
  forbids_own_threads_ = !std::ranges::all_of(votes, &MpiVote::allows_own_threads);
  const mpi::EndpointSettings settings{
      .network = messages.is_simulated != 0 ? mpi::Network::rdma : network_of_mpi(of_host),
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
  if (!forbids_own_threads_) return config;
  if (rank == 0 && config.progress_thread) {
    const Log log(rank, config.log);
    const bool is_expected = Spec::parse(config.transport).name == "mpi" && Config::value_of("progress", text).empty();
    is_expected ? log.info(kWhyPolling) : log.warn(kWhyPolling, "; progress=polling spares this warning");
  }
  config.progress_thread = false;
  config.own_threads_send = false;
  return config;
}

}  // namespace gossamer
