#include "transport/mpi/carrier.hpp"

#include <utility>

#include "transport/mpi/channel.hpp"

namespace gossamer {
namespace {

class MpiCarrier final : public Carrier {
 public:
  MpiCarrier(std::shared_ptr<mpi::Channel> channel, int rank, mpi::EndpointSettings settings) noexcept
      : channel_(std::move(channel)), rank_(rank), settings_(std::move(settings)) {}

  [[nodiscard]] std::string_view name() const noexcept override { return "mpi"; }
  std::unique_ptr<Endpoint> open(const EndpointContext& context) override {
    return mpi::open_endpoint(*channel_, context, settings_);
  }
  [[nodiscard]] std::optional<std::uint64_t> simulated_host() const noexcept override {
    if (channel_->messages().is_simulated == 0) return std::nullopt;
    return static_cast<std::uint64_t>(rank_);
  }

 private:
  std::shared_ptr<mpi::Channel> channel_;
  int rank_;
  mpi::EndpointSettings settings_;
};

}  // namespace

std::shared_ptr<Carrier> mpi_carrier(const goss_messages& messages, int rank, double timeout_seconds,
                                     mpi::EndpointSettings settings) {
  return std::make_shared<MpiCarrier>(mpi::Channel::open(messages, timeout_seconds), rank, std::move(settings));
}

IdleHook mpi_progress(goss_messages messages) {
  // Unless the messages go by MPI, the program need not serialize its other threads' calls with its calls of MPI.
  // Python's adapters wait on threads of their own, of which the program knows nothing.
  if (messages.threads == GOSS_THREAD_SERIALIZED || messages.needs_threads != 0)
    messages.threads = GOSS_THREAD_FUNNELED;
  return IdleHook([channel = mpi::Channel::open(messages, 0)] { channel->make_progress(); });
}

TransportEntry mpi_entry() noexcept {
  return {"mpi", "the program's own MPI, for communicators made over an MPI communicator", {}, nullptr, false};
}

}  // namespace gossamer
