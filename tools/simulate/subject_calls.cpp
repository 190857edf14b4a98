#include "tools/simulate/subject_calls.hpp"

#include <cmath>
#include <string>

#include "lib/api/guard.hpp"
#include "lib/plan/plan.hpp"
#include "lib/state/shares.hpp"
#include "tools/perf/input.hpp"

namespace gossamer::simulation {
namespace {

/// Some codecs and some methods of gossip need a matrix. They get the matrix that is closest to a square.
Shape shape_for(const Subject& subject, bool mixes) {
  const std::size_t count = subject.bytes / sizeof(float);
  const bool is_matrix = mixes || find_codec(Spec::parse(subject.codec).name).needs_matrix;
  if (count == 0 || !is_matrix) return {DType::float32, {count}};
  auto rows = static_cast<std::size_t>(std::sqrt(static_cast<double>(count)));
  while (count % rows != 0) --rows;
  return {DType::float32, {rows, count / rows}};
}

std::size_t sharers_of(const Team& team, const Subject& subject, bool mixes) {
  if (!team.host) return 1;
  const bool in_memory =
      mixes ? team.host_mixing.has_value() : team.host->group().hosts == 1 || compresses_sums(team, subject.codec);
  return in_memory ? team.host->group().sharing : 1;
}

std::unique_ptr<DryRun> make_dry_run(const Team& team, const Subject& subject, std::size_t sharers) {
  const Shape shape = shape_for(subject, false);
  const std::string codec = make_codec(subject.codec, shape, team.config.min_compress).spec;
  if (sharers == 1) return std::make_unique<DryRun>(team, team.dimensions, shape, codec);
  const HostGroup& host = team.host->group();
  const bool keeps_matrix = find_codec(Spec::parse(codec).name).needs_matrix;
  const Shares shares = host.hosts == 1 ? Shares(shape, sharers) : Shares::spread(shape, sharers, 0, keeps_matrix);
  return std::make_unique<DryRun>(team, host.between, shares.shape(host.ranks.digit), codec);
}

}  // namespace

SubjectCalls::SubjectCalls(Rank& rank, goss_comm& comm, const Subject& subject, bool mixes)
    : rank_(rank), subject_(subject), mixes_(mixes), sharers_(sharers_of(comm.communicator->team(), subject, mixes)) {
  const Shape shape = subject.is_dry ? Shape{DType::float32, {0}} : shape_for(subject, mixes);
  goss_tensor* tensor = nullptr;
  check(goss_tensor_create(&comm, "tensor", GOSS_FLOAT32, static_cast<int>(shape.dims.size()), shape.dims.data(),
                           subject.is_dry ? "identity" : subject.codec.c_str(), &tensor));
  tensor_.reset(tensor);
  values_.resize(shape.count());
  if (subject.is_dry) dry_run_ = make_dry_run(comm.communicator->team(), subject, sharers_);
}

void SubjectCalls::prepare() {
  tools::Inputs{.seed = ++calls_}.fill(rank_.number(), 0, std::as_writable_bytes(std::span(values_)));
}

void SubjectCalls::call() {
  const auto bytes = static_cast<double>(subject_.bytes);
  const double share = bytes / static_cast<double>(sharers_);
  Station& station = rank_.station();
  station.seconds_per_byte = subject_.transport_seconds_per_byte;
  if (subject_.codec_bytes_per_second > 0 && last_received_bytes_ > 0) {
    station.seconds_per_byte += share / subject_.codec_bytes_per_second / last_received_bytes_;
  }
  const std::uint64_t received = station.counts.bytes_received;
  check(mixes_ ? goss_mix(tensor_.get(), values_.data()) : goss_allreduce(tensor_.get(), values_.data(), GOSS_MEAN));
  if (dry_run_) dry_run_->run(station);
  last_received_bytes_ = static_cast<double>(station.counts.bytes_received - received);
  station.seconds_per_byte = 0;
  // In shared memory a rank reads the others' values of its share, and later the others' shares.
  rank_.compute(2 * (bytes - share) / kAssumedWithinHost.bytes_per_second);
}

}  // namespace gossamer::simulation
