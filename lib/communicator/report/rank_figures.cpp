#include "lib/communicator/report/rank_figures.hpp"

#include "base/host_name.hpp"

namespace gossamer {
namespace {

Task copy_as_driver(CoroutineHome&, const TimeInCalls& time, TimeInCalls& copy) {
  copy = time;
  co_return;
}

}  // namespace

RankFigures own_figures(const Communicator& comm) {
  Observations& noted = *comm.team().observations;
  TimeInCalls time;
  Call call(*comm.team().engine, "");
  call.engine.run(call, copy_as_driver(call, noted.time, time));
  const TensorTotals totals = comm.tensors().totals();
  const double codec_seconds =
      std::min(totals.time.encode + totals.time.reduce + totals.time.decode + totals.time.device, time.seconds());
  const Lock lock(noted.mutex);
  RankFigures figures{.seconds = std::max(time.elapsed(Clock::now()), time.seconds()),
                      .steps = static_cast<double>(comm.tensors().most_calls()),
                      .waiting_seconds = time.seconds() - codec_seconds,
                      .longest_call = time.longest(),
                      .codec_seconds = codec_seconds,
                      .bytes_sent = static_cast<double>(totals.traffic.sent),
                      .dense_bytes = static_cast<double>(totals.dense_bytes),
                      .times_larger = noted.times_larger,
                      .outer = noted.outer,
                      .links = {}};
  host_name().copy(figures.host.data(), figures.host.size() - 1);
  return figures;
}

std::vector<RankFigures> gather_figures(Communicator& comm, std::optional<double> patience_seconds) {
  RankFigures own = own_figures(comm);
  TeamCall call(comm.team(), CallHeader::Kind::report);
  if (patience_seconds) call.make_last(*patience_seconds);
  call.differences(0);
  std::optional<LinkRates>& links = comm.link_rates();
  if (!links) links = measure_link_rates(call);
  own.links = *links;
  std::vector<RankFigures> all = call.gather(own);
  for (RankFigures& each : all) {
    each.host.back() = '\0';
    if (each.links.slowest_to >= comm.team().size) each.links = {};
  }
  return all;
}

}  // namespace gossamer
