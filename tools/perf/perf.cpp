#include "tools/perf/perf.hpp"

#include <algorithm>

#include "base/error.hpp"
#include "lib/config/codec_choice.hpp"
#include "lib/config/config.hpp"
#include "tools/memory_limit.hpp"
#include "tools/perf/device_array.hpp"
#include "tools/perf/explain.hpp"
#include "tools/perf/input.hpp"
#include "tools/perf/measure.hpp"
#include "tools/perf/plain_messages.hpp"
#include "tools/perf/ranks.hpp"
#include "tools/perf/report.hpp"
#include "tools/perf/rival.hpp"
#include "tools/perf/slow_rank.hpp"
#include "tools/perf/step.hpp"

namespace gossamer::tools {
namespace {

int compare_step_rates(goss_comm* owned, const PerfOptions& options) {
  Session session(owned);
  for (const Case& shapes : cases_of(options)) {
    const StepRates rates = measure_step_rates(session, shapes, options);
    if (session.rank() == 0) print_step_rates(rates, options, session.size());
  }
  return 0;
}

int time_steps(goss_comm* owned, const PerfOptions& options) {
  Session session(owned);
  for (const Case& shapes : cases_of(options)) {
    const StepComparison steps = compare_steps(session, shapes, options);
    if (session.rank() == 0) print_steps(steps, shapes, options, session.size());
    if (session.rank() == 0 && !options.svg.empty()) draw_steps(steps, options);
  }
  return 0;
}

int rank_main(goss_comm* owned, const PerfOptions& options, Rival* rival) {
  if (options.slow > 0) return compare_step_rates(owned, options);
  if (options.step_seconds > 0) return time_steps(owned, options);
  Session session(owned);
  std::unique_ptr<PlainMessages> plain_messages;
  if (options.op == PerfOp::mix) {
    plain_messages = std::make_unique<PlainMessages>(session, options);
    rival = plain_messages.get();
  }
  const bool prints = session.rank() == 0;
  const PerfHeader header{session.size(), session.describe(), rival != nullptr ? rival->name() : std::string()};
  if (prints && !options.json) print_header(options, header);
  std::vector<CaseResult> results;
  bool broken = false;
  for (const Case& shapes : cases_of(options)) {
    if (options.explain) explain(session, shapes, options);
    results.push_back(measure(session, shapes, options, rival));
    if (prints && !options.json) print_case(options, header, results.back());
    broken = broken || !results.back().broken.empty();
  }
  if (prints && options.json) print_json(options, header, results);
  return broken ? 1 : 0;
}

/// Refuses sizes that do not fit into the memory, or leave nothing to check, before any rank starts.
void check_sizes(const PerfOptions& options) {
  const Case largest = cases_of(options).back();
  std::size_t bytes = 0;
  for (const TensorShape& shape : largest) bytes += shape.count() * element_size(options.dtype);
  if (options.check && bytes == 0) {
    fail(Status::argument, "--check has nothing to check: raise --end to at least one element of ",
         element_size(options.dtype), " bytes");
  }
  const int copies = options.device ? 1 : 2;  // the input, and the array that a call overwrites
  const int threads = std::max(1, options.inproc);
  const int processes = options.inproc > 0 ? 1 : options.ranks > 0 ? options.ranks : ranks_on_this_host();
  const std::string option = !options.tensors.empty() ? "--tensors" : options.end_bytes > 0 ? "--end" : "--begin";
  expect_memory(static_cast<double>(bytes) * copies * threads, processes,
                sentence(option, ", with ", bytes, " bytes for each rank,"), "take a smaller size or fewer ranks");
}

}  // namespace

int run_perf(PerfOptions options, char** arguments) {
  const std::string config = options.communicator_config();
  options.codec = Config::value_of("codec", config);
  if (is_gossip(options.op) && (options.explain || !options.against.empty())) {
    fail(Status::argument, "--explain and --against are about all-reduces: --op sum or --op mean");
  }
  if (is_sharded(options.op) && (options.explain || options.device || options.slow > 0 || options.step_seconds > 0)) {
    fail(Status::argument, "--explain, --device, --slow and --step do not go with --op reduce-scatter and allgather");
  }
  if (options.device && (is_gossip(options.op) || options.explain || !options.against.empty() || options.slow > 0)) {
    fail(Status::argument,
         "--device times all-reduces by themselves: no --op mix, push, --explain, --against or --slow");
  }
  if (is_automatic(options.codec) && (options.check || options.explain)) {
    fail(Status::argument, "--check and --explain need to know the codec: not --codec auto, but one that it takes");
  }
  check_sizes(options);
  const RankMain alone = [&](goss_comm* comm) { return rank_main(comm, options, nullptr); };
  const BeforeRank before = options.device ? DeviceArray::make_current : BeforeRank();
  if (options.inproc > 0) return run_threads(options.inproc, config, alone, before);
  if (options.ranks > 0) return run_children(options.ranks, config, alone, before);
  const bool sends_by_mpi = Config::value_of("transport", config) == "mpi";
  if (options.against.empty() && !sends_by_mpi) return run_from_environment(config, alone, before);
  const auto mpi = start_mpi(arguments, options.op, sends_by_mpi);
  if (before) before(place_on_host());
  const int code = rank_main(mpi->communicator(config), options, options.against.empty() ? nullptr : mpi.get());
  mpi->finish(code);
  return code;
}

}  // namespace gossamer::tools
