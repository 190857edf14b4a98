#include "transport/mpi/carrier.hpp"

#include <utility>

#include "transport/mpi/endpoint.hpp"

namespace gossamer {
namespace {

class MpiCarrier final : public Carrier {
 public:
  MpiCarrier(std::shared_ptr<mpi::Channel> channel, int rank, std::string remark) noexcept
      : channel_(std::move(channel)), rank_(rank), remark_(std::move(remark)) {}
  ~MpiCarrier() override {
    const std::unique_lock lock = channel_->lock();
    channel_->release();
  }
  MpiCarrier(const MpiCarrier&) = delete;
  MpiCarrier& operator=(const MpiCarrier&) = delete;

  [[nodiscard]] std::string_view name() const noexcept override { return "mpi"; }
  std::unique_ptr<Endpoint> open(const EndpointContext& context) override {
    return mpi::open_endpoint(*channel_, context, remark_);
  }
  [[nodiscard]] std::optional<std::uint64_t> simulated_host() const noexcept override {
    if (channel_->messages().is_simulated == 0) return std::nullopt;
    return static_cast<std::uint64_t>(rank_);
  }

 private:
  std::shared_ptr<mpi::Channel> channel_;
  int rank_;
  std::string remark_;
};

}  // namespace

std::shared_ptr<Carrier> mpi_carrier(const goss_messages& messages, int rank, double timeout_seconds,
                                     std::string remark) {
  return std::make_shared<MpiCarrier>(mpi::Channel::open(messages, timeout_seconds), rank, std::move(remark));
}

TransportEntry mpi_entry() noexcept {
  return {"mpi", "the program's own MPI, for communicators made over an MPI communicator", {}, nullptr, false};
}

}  // namespace gossamer
