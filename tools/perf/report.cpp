#include "tools/perf/report.hpp"

#include <cstdio>

#include "base/dtype.hpp"
#include "base/json.hpp"
#include "base/number.hpp"
#include "tools/perf/device_array.hpp"
#include "tools/perf/measure.hpp"

namespace gossamer::tools {
namespace {

const char* op_name(PerfOp op) {
  constexpr const char* kNames[] = {"sum", "mean", "mix", "push", "reduce-scatter", "allgather"};
  return kNames[static_cast<std::size_t>(op)];
}

const char* what_is_timed(PerfOp op) {
  if (is_sharded(op)) return "sharded tensors";
  return op == PerfOp::mix ? "a round of gossip" : op == PerfOp::push ? "a push and a pull" : "all-reduce";
}

const char* what_error_is(PerfOp op) {
  switch (op) {
    case PerfOp::mix:
      return "of the first round, |result - W x| / |W x|";
    case PerfOp::push:
      return "what is gained or lost of the models' sum, relatively";
    case PerfOp::all_gather:
      return "of the second call, with other values than the first, |result - exact| / |exact|";
    case PerfOp::reduce_scatter:
    case PerfOp::sum:
    case PerfOp::mean:
      break;
  }
  return "of the first call, |result - exact| / |exact|";
}

std::string dtype_name(goss_dtype dtype) {
  return std::string(name_of(static_cast<DType>(dtype)));
}

double gigabytes_per_second(const CaseResult& result, double bytes) {
  const double median = quantile(result.seconds, 0.5);
  return median > 0 ? bytes / median * 1e-9 : 0;
}

/// Bytes of input over the seconds of the median call.
double algorithm_bandwidth(const CaseResult& result) {
  return gigabytes_per_second(result, static_cast<double>(result.bytes));
}

/// Bandwidth that the calls need on each rank's link: share_on_wire() times algorithm_bandwidth() for a collective, the
/// bytes that were sent for gossip.
double bus_bandwidth(const CaseResult& result, PerfOp op, int ranks) {
  return is_gossip(op) ? gigabytes_per_second(result, result.wire_bytes)
                       : algorithm_bandwidth(result) * share_on_wire(op, ranks);
}

double speedup(const CaseResult& result) {
  const double ours = quantile(result.seconds, 0.5);
  return ours > 0 ? quantile(result.rival_seconds, 0.5) / ours : 0;
}

void print_comment(const std::string& text) {
  for (std::size_t begin = 0; begin < text.size();) {
    const std::size_t end = std::min(text.find('\n', begin), text.size());
    if (end > begin) std::printf("# %s\n", text.substr(begin, end - begin).c_str());
    begin = end + 1;
  }
}

void write_case(Json& out, const CaseResult& result, PerfOp op, int ranks) {
  out["bytes"] = result.bytes;
  out["min_seconds"] = quantile(result.seconds, 0);
  out["median_seconds"] = quantile(result.seconds, 0.5);
  out["p99_seconds"] = quantile(result.seconds, 0.99);
  out["algbw_gb_per_second"] = algorithm_bandwidth(result);
  out["busbw_gb_per_second"] = bus_bandwidth(result, op, ranks);
  out["wire_bytes"] = result.wire_bytes;
  out["ratio"] = result.ratio;
  out["error"] = result.error;
  out["encode_seconds"] = result.encode_seconds;
  out["reduce_seconds"] = result.reduce_seconds;
  out["decode_seconds"] = result.decode_seconds;
  out["wait_seconds"] = result.wait_seconds;
  out["device_seconds"] = result.device_seconds;
  out["seconds"] = result.seconds;
  if (!result.rival_seconds.empty()) {
    out["rival_median_seconds"] = quantile(result.rival_seconds, 0.5);
    out["speedup"] = speedup(result);
    out["rival_seconds"] = result.rival_seconds;
  }
  out["broken"] = result.broken;
}

}  // namespace

void print_header(const PerfOptions& options, const PerfHeader& header) {
  std::printf("# gossamer %s: %s, %d rank%s, %s, %s, %d iterations after %d\n", goss_version(),
              what_is_timed(options.op), header.ranks, header.ranks == 1 ? "" : "s", dtype_name(options.dtype).c_str(),
              op_name(options.op), options.iterations, options.warmup);
  print_comment(header.description);
  if (options.device) std::printf("# data in device memory of %s\n", DeviceArray::name_of_device(0).c_str());
  std::printf("# times: the slowest rank's; wire: bytes sent per rank; ratio: of the dense ring's bytes to these;\n");
  std::printf("# error: %s; encode to %s: mean of the ranks\n", what_error_is(options.op),
              options.device ? "device, the time in which the GPU works" : "wait");
  if (!header.rival.empty()) std::printf("# rival: %s, of the same bytes\n", header.rival.c_str());
  std::printf("%12s %10s %10s %10s %8s %8s %12s %7s %9s %9s %9s %9s %9s", "size", "min", "median", "p99", "algbw",
              "busbw", "wire", "ratio", "error", "encode", "reduce", "decode", "wait");
  if (options.device) std::printf(" %9s", "device");
  std::printf(header.rival.empty() ? "" : " %10s %8s", "rival", "speed-up");
  std::printf("%s\n%12s %10s %10s %10s %8s %8s %12s %7s %9s %9s %9s %9s %9s", options.check ? "  check" : "", "B", "us",
              "us", "us", "GB/s", "GB/s", "B", "x", "", "us", "us", "us", "us");
  if (options.device) std::printf(" %9s", "us");
  std::printf(header.rival.empty() ? "\n" : " %10s %8s\n", "us", "x");
  std::fflush(stdout);
}

void print_case(const PerfOptions& options, const PerfHeader& header, const CaseResult& result) {
  const auto micro = [](double seconds) { return fixed(seconds * 1e6, 1); };
  std::printf("%12llu %10s %10s %10s %8s %8s %12s %7s %9s %9s %9s %9s %9s",
              static_cast<unsigned long long>(result.bytes), micro(quantile(result.seconds, 0)).c_str(),
              micro(quantile(result.seconds, 0.5)).c_str(), micro(quantile(result.seconds, 0.99)).c_str(),
              fixed(algorithm_bandwidth(result), 3).c_str(),
              fixed(bus_bandwidth(result, options.op, header.ranks), 3).c_str(), fixed(result.wire_bytes, 0).c_str(),
              (result.ratio > 0 ? fixed(result.ratio, 2) : "-").c_str(), scientific(result.error, 2).c_str(),
              micro(result.encode_seconds).c_str(), micro(result.reduce_seconds).c_str(),
              micro(result.decode_seconds).c_str(), micro(result.wait_seconds).c_str());
  if (options.device) std::printf(" %9s", micro(result.device_seconds).c_str());
  if (!header.rival.empty()) {
    std::printf(" %10s %8s", micro(quantile(result.rival_seconds, 0.5)).c_str(), fixed(speedup(result), 2).c_str());
  }
  std::printf("%s\n", !options.check ? "" : result.broken.empty() ? "  ok" : "  BROKEN");
  for (const std::string& each : result.broken) std::printf("# broken: %s\n", each.c_str());
  std::fflush(stdout);
}

void print_json(const PerfOptions& options, const PerfHeader& header, const std::vector<CaseResult>& results) {
  Json out;
  out["version"] = goss_version();
  out["ranks"] = header.ranks;
  out["config"] = options.communicator_config();
  out["codec"] = options.codec;
  out["dtype"] = dtype_name(options.dtype);
  out["op"] = op_name(options.op);
  out["iterations"] = options.iterations;
  out["description"] = header.description;
  if (!header.rival.empty()) out["rival"] = header.rival;
  out["checked"] = options.check;
  out["results"] = Json::array();
  for (const CaseResult& result : results) write_case(out["results"].emplace_back(), result, options.op, header.ranks);
  std::puts(json_text(out).c_str());
  std::fflush(stdout);
}

}  // namespace gossamer::tools
