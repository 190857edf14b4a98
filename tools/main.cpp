#include <CLI/CLI.hpp>

#include <cstdint>
#include <cstdio>
#include <exception>
#include <map>
#include <string>

#include "base/number.hpp"
#include "tools/advise.hpp"
#include "tools/codecs/codecs.hpp"
#include "tools/info.hpp"
#include "tools/perf/perf.hpp"
#include "tools/preload.hpp"
#include "tools/simulate.hpp"
#include "tools/topology/topology.hpp"

namespace gossamer::tools {
namespace {

void add_sizes(CLI::App& app, PerfOptions& options) {
  const CLI::AsSizeValue as_size(false);
  app.add_option("-b,--begin", options.begin_bytes, "smallest size in bytes per rank; K, M, G are 1024's powers")
      ->transform(as_size)
      ->group("Sizes");
  app.add_option("-e,--end", options.end_bytes, "largest size in bytes per rank")->transform(as_size)->group("Sizes");
  app.add_option("-f,--factor", options.factor, "ratio of each size to the one before")
      ->check(CLI::Range(2, 1024))
      ->group("Sizes");
  app.add_option("--tensors", options.tensors,
                 "instead of one tensor of each size: all gradients of a model in flight at once")
      ->check(CLI::IsMember({"resnet50"}))
      ->group("Sizes");
}

void add_subject(CLI::App& app, PerfOptions& options) {
  app.add_option("-c,--codec", options.codec, "codec spec, e.g. topk:ratio=0.01")->group("What is timed");
  app.add_option("-t,--topology", options.topology, "topology spec, e.g. torus:2x2")->group("What is timed");
  app.add_option("--transport", options.transport, "auto, ucx, tcp, mpi or inproc")->group("What is timed");
  app.add_option("--config", options.config, "more configuration, as \"key=value key=value\"")->group("What is timed");
  const std::map<std::string, goss_dtype> dtypes = {
      {"float32", GOSS_FLOAT32}, {"float64", GOSS_FLOAT64}, {"float16", GOSS_FLOAT16}, {"bfloat16", GOSS_BFLOAT16}};
  app.add_option("-d,--dtype", options.dtype, "element type")
      ->transform(CLI::CheckedTransformer(dtypes))
      ->default_str("float32")
      ->group("What is timed");
  const std::map<std::string, PerfOp> ops = {{"sum", PerfOp::sum},
                                             {"mean", PerfOp::mean},
                                             {"mix", PerfOp::mix},
                                             {"push", PerfOp::push},
                                             {"reduce-scatter", PerfOp::reduce_scatter},
                                             {"allgather", PerfOp::all_gather}};
  app.add_option("-o,--op", options.op,
                 "all-reduces that sum or take the mean; reduce-scatter or allgather, where the size is that of all "
                 "shards together; or gossip: mix, a round, beside the time that plain messages "
                 "of the same bytes take to and from the neighbours; push, a push and a pull")
      ->transform(CLI::CheckedTransformer(ops))
      ->default_str("sum")
      ->group("What is timed");
  app.add_flag("--device", options.device,
               "data in the memory of a GPU (CUDA), of which each rank of a host takes the next one")
      ->group("What is timed");
  app.add_flag("--alloc", options.alloc, "data in memory from goss_alloc, which ranks of a host sum in place")
      ->excludes("--device")
      ->group("What is timed");
  app.add_option("--seed", options.seed, "seed of the inputs")->group("What is timed");
}

void add_run(CLI::App& app, PerfOptions& options) {
  app.add_option("-n,--iterations", options.iterations, "timed calls per size")
      ->check(CLI::Range(1, 1000000))
      ->group("Run");
  app.add_option("-w,--warmup", options.warmup, "calls before those, not timed")
      ->check(CLI::Range(0, 1000000))
      ->group("Run");
  auto* ranks = app.add_option("--ranks", options.ranks, "start this many processes here, without mpirun")
                    ->check(CLI::Range(1, 512))
                    ->group("Run");
  auto* inproc = app.add_option("--inproc", options.inproc, "ranks as this many threads of one process")
                     ->check(CLI::Range(1, 512))
                     ->group("Run");
  auto* against = app.add_option("--against", options.against,
                                 "alternate with MPI_Allreduce of the mpirun that started this, and print the ratio")
                      ->check(CLI::IsMember({"mpi"}))
                      ->group("Run");
  inproc->excludes(ranks)->excludes(against);
  ranks->excludes(against);
  app.add_flag(
         "--check", options.check,
         "exit with 1 when ranks disagree, mass is lost or an error is above the codec's bound; of gossip, when a "
         "round is not one of the mixing matrix or does not keep the sum")
      ->group("Run");
  auto* explain = app.add_flag("--explain", options.explain,
                               "before each size: the ways in which this codec's payloads can be reduced, with the "
                               "bytes predicted and measured for each, and the one that reduce=auto takes")
                      ->group("Run");
  auto* json =
      app.add_flag("--json", options.json, "one JSON object instead of the table")->excludes(explain)->group("Run");
  auto* slow = app.add_option("--slow", options.slow,
                              "instead of times: the steps per second of the other ranks while rank 0 works this many "
                              "times longer, and while rank 0 does not, in alternating trials")
                   ->check(CLI::Range(1.0, 1e6))
                   ->excludes(json)
                   ->excludes(explain)
                   ->excludes(app.get_option("--alloc"))
                   ->group("Run");
  app.add_option("--work", options.work_seconds, "seconds that a rank sleeps before each of those steps")
      ->check(CLI::Range(1e-6, 60.0))
      ->needs(slow)
      ->group("Run");
}

void add_step(CLI::App& app, PerfOptions& options) {
  auto* step = app.add_option("--step", options.step_seconds,
                              "instead of calls: training steps that compute for so many seconds, and when each "
                              "gradient is there: with the first layers' going first, and in the order of posting")
                   ->check(CLI::Range(1e-3, 3600.0))
                   ->needs(app.get_option("--tensors"))
                   ->group("Run");
  for (const char* other : {"--op", "--device", "--alloc", "--against", "--check", "--explain", "--slow"})
    step->excludes(app.get_option(other));
  app.add_option("--svg", options.svg, "draw the training steps into this file")->needs(step)->group("Run");
}

void add_info(CLI::App& app, InfoOptions& options) {
  auto* json = app.add_flag("--json", options.json, "one JSON object instead of text");
  auto* topology =
      app.add_option("-t,--topology", options.topology,
                     "instead: make a communicator of this topology, e.g. auto, and show its dimensions, the links "
                     "it measured and why it chose. Ranks come from mpirun, torchrun, --ranks or --inproc")
          ->type_name("SPEC")
          ->excludes(json);
  app.add_option("--config", options.config, "more configuration of that communicator, as \"key=value key=value\"")
      ->needs(topology);
  auto* ranks = app.add_option("--ranks", options.ranks, "start this many processes here, without mpirun")
                    ->check(CLI::Range(1, 512))
                    ->needs(topology);
  app.add_option("--inproc", options.inproc, "ranks as this many threads of one process")
      ->check(CLI::Range(1, 512))
      ->needs(topology)
      ->excludes(ranks);
}

void add_advise(CLI::App& app, AdviseOptions& options) {
  app.add_option("-m,--model", options.model,
                 "whose gradients the ranks exchange: resnet50, or a number of weights such as 1.5e9")
      ->required();
  app.add_option("--step", options.step_seconds, "seconds that a rank computes for a step: adds advice on outer steps")
      ->check(CLI::Range(1e-6, 1e6));
  auto* ranks = app.add_option("--ranks", options.ranks,
                               "start this many processes here, without mpirun; with --link: suppose this many")
                    ->check(CLI::Range(1, 65536));
  auto* link = app.add_option("--link", options.link,
                              "suppose this rate of each host's link, e.g. 1gbit, instead of measuring between ranks")
                   ->type_name("RATE")
                   ->needs(ranks);
  app.add_option("--hosts", options.hosts, "suppose this many hosts; without it each rank has its own")
      ->check(CLI::Range(1, 65536))
      ->needs(link);
  app.add_option("--latency", options.latency_us, "of these links, in microseconds")
      ->check(CLI::NonNegativeNumber)
      ->needs(link);
  app.add_flag("--json", options.json, "one JSON object instead of text");
}

void add_codecs(CLI::App& app, CodecsOptions& options) {
  app.add_option("-c,--codec", options.codecs,
                 "codec spec, e.g. topk:ratio=0.01; may be repeated. Without it: all, each with its defaults")
      ->allow_extra_args(false);
  auto* input = app.add_option("-i,--input", options.inputs,
                               "gradients that lammps_surrogate --record wrote; repeat it for more ranks")
                    ->allow_extra_args(false)
                    ->type_name("FILE");
  app.add_option("--at-least", options.at_least, "leave out recorded tensors with fewer elements")->needs(input);
  app.add_option("--count", options.count,
                 "instead of --input: so many normal values, as a matrix; K, M, G are 1024's powers")
      ->transform(CLI::AsSizeValue(false))
      ->check(CLI::Range(std::uint64_t{1}, std::uint64_t{1} << 32U))
      ->excludes(input);
  app.add_option("--ranks", options.ranks, "ranks of the ring for which the ratio of bytes sent is predicted")
      ->check(CLI::Range(1, 65536));
  app.add_option("--seed", options.seed, "seed of the normal values");
  app.add_flag("--device", options.device, "also time the kernels on the first GPU, for codecs that have them");
  auto* markdown = app.add_flag("--markdown", options.markdown, "a Markdown table");
  app.add_flag("--json", options.json, "one JSON object instead of the table")->excludes(markdown);
}

void add_graph(CLI::App& app, TopologyOptions& options) {
  app.add_option("spec", options.spec, "topology spec, e.g. base:k=1")->type_name("SPEC");
  app.add_option("-n,--ranks", options.ranks, "number of ranks")->check(CLI::Range(1, 65536));
  app.add_option("--hosts", options.hosts, "number of hosts, over which the ranks are spread evenly")
      ->check(CLI::Range(1, 65536));
  app.add_option("--weights", options.weights, "rule for the weights of the edges, e.g. metropolis");
  app.add_option("--seed", options.seed, "seed of random graphs");
  app.add_option("--svg", options.svg, "draw the graph into this file; needs Graphviz")->type_name("FILE");
  app.add_option("--dot", options.dot, "write the graph in Graphviz's language")->type_name("FILE");
  app.add_option("--layout", options.layout, "Graphviz's program; by default circo, or fdp for several hosts")
      ->check(CLI::IsMember({"dot", "neato", "fdp", "sfdp", "circo", "twopi"}));
}

void add_topology(CLI::App& app, TopologyOptions& options) {
  add_graph(app, options);
  app.add_option("--compare", options.compare, "several specs, or all: by predicted time, best first")
      ->type_name("SPEC");
  auto* bytes =
      app.add_option("-b,--bytes", options.bytes, "size of a payload; K, M, G are 1024's powers; 0: see --count")
          ->transform(CLI::AsSizeValue(false));
  app.add_option("--count", options.count, "values in the tensor that --codec encodes; K, M, G are 1024's powers")
      ->transform(CLI::AsSizeValue(false))
      ->check(CLI::Range(std::uint64_t{1}, std::uint64_t{1} << 28U))
      ->excludes(bytes);
  app.add_option("-c,--codec", options.codec, "codec whose payload is sent, e.g. topk:ratio=0.01")->excludes(bytes);
  app.add_option("--latency", options.latency_us, "of a message, in microseconds; with --hosts, between hosts")
      ->check(CLI::NonNegativeNumber);
  app.add_option("--bandwidth", options.bandwidth, "of a rank's link, in GB/s; with --hosts, of a host's")
      ->check(CLI::PositiveNumber);
  app.add_flag("--json", options.json, "one JSON object instead of text");
}

void add_cluster(CLI::App& app, SimulateOptions& options) {
  const CLI::Range up_to_most_ranks(1, SimulateOptions::kMostRanks);
  app.option_defaults()->group("Cluster");
  app.add_option("--ranks", options.ranks, "number of ranks")->check(up_to_most_ranks);
  app.add_option("--hosts", options.hosts,
                 "number of hosts, with as many ranks on each; without it each rank has its own")
      ->check(up_to_most_ranks);
  app.add_option("--latency", options.latency_us, "of a message between hosts, in microseconds")
      ->check(CLI::Range(0.01, 1e6));
  app.add_option("--bandwidth", options.bandwidth, "of each host's link, each way, e.g. 10gbit; a plain number is GB/s")
      ->type_name("RATE");
  auto* racks =
      app.add_option("--racks", options.racks, "number of racks, with as many hosts in each")->check(up_to_most_ranks);
  racks->needs(app.add_option("--uplink", options.uplink, "of each rack's link to the other racks, each way")
                   ->type_name("RATE")
                   ->needs(racks));
}

CLI::App* add_simulate(CLI::App& parent, SimulateOptions& options) {
  CLI::App& app =
      *parent.add_subcommand("simulate",
                             "Time all-reduces or gossip on thousands of simulated ranks. The library's real "
                             "calls run in this process, in virtual time. Exits with 1 when ranks differ.");
  const CLI::AsSizeValue as_size(false);
  add_cluster(app, options);
  app.option_defaults()->group("What is simulated");
  app.add_option("-o,--op", options.op, "an all-reduce, or a round of gossip")
      ->check(CLI::IsMember({"allreduce", "mix"}));
  app.add_option("-t,--topology", options.topology,
                 "topology spec, e.g. torus:64x64; without it the library's default");
  app.add_option("-c,--codec", options.codecs, "one or more codec specs, e.g. identity int8");
  app.add_option("-b,--bytes", options.bytes,
                 "one or more sizes of a float32 tensor; K, M, G are 1024's powers; without it 8 and 1M")
      ->transform(as_size);
  app.add_option(
      "--codec-speed", options.codec_speeds,
      "GB/s of the tensor that a rank's processor gets through in a call, or the word measured, for one core "
      "of this machine; one value, or one for each codec; without it arithmetic takes no time");
  app.add_option("--config", options.config, "more configuration, as \"key=value key=value\"");
  app.option_defaults()->group("Run");
  app.add_option("-n,--iterations", options.iterations, "timed calls, of which the mean is shown")
      ->check(CLI::Range(1, 1000000));
  app.add_option("-w,--warmup", options.warmup, "calls before those, not timed")->check(CLI::Range(0, 1000000));
  app.add_option("--values", options.values,
                 "whether ranks compute with real values; never is a dry run, in which messages carry only their "
                 "lengths; auto takes a dry run, where possible, if all tensors together have more than 1 GiB")
      ->check(CLI::IsMember({"auto", "always", "never"}));
  app.add_option("--memory", options.memory_bytes, "that the simulation may take; 0: half of this machine's")
      ->transform(as_size);
  app.add_flag("--json", options.json, "one JSON object instead of the table");
  return &app;
}

// Reads integers as the library does. By itself CLI11 takes 010 for 8.
void read_decimal_integers(CLI::App& app) {
  const auto decimal = [](const std::string& text) {
    const auto number = parse_number<std::int64_t>(text);
    return number ? std::to_string(*number) : text;
  };
  for (CLI::App* command : app.get_subcommands({})) {
    for (CLI::Option* option : command->get_options()) {
      const std::string type = option->get_type_name();
      if (type.starts_with("INT") || type.starts_with("UINT") || type.starts_with("FLOAT")) {
        option->transform(decimal);
      }
    }
  }
}

int run(int argc, char** argv) {
  CLI::App app("Gossamer: compressed averaging of gradients between ranks, without a master", "gossamer");
  app.set_version_flag("--version", goss_version());
  app.require_subcommand(1);
  app.option_defaults()->always_capture_default();

  CLI::App* info = app.add_subcommand("info", "Version, build, codecs, topologies, transports, configuration, devices");
  InfoOptions info_options;
  add_info(*info, info_options);

  CLI::App* perf = app.add_subcommand(
      "perf",
      "Time all-reduces, their two halves, or gossip. Ranks come from mpirun (Open MPI, MPICH), from torchrun "
      "--no_python, from --ranks or from --inproc.");
  perf->option_defaults()->always_capture_default();
  PerfOptions perf_options;
  add_sizes(*perf, perf_options);
  add_subject(*perf, perf_options);
  add_run(*perf, perf_options);
  add_step(*perf, perf_options);

  CLI::App* advise =
      app.add_subcommand("advise",
                         "Say what configuration to write for a model, and why, by measured or given links. Ranks come "
                         "from mpirun, torchrun or --ranks.");
  AdviseOptions advise_options;
  add_advise(*advise, advise_options);

  CLI::App* codecs = app.add_subcommand("codecs",
                                        "Measure codecs by themselves: size of a payload, ratio in a ring, error and "
                                        "speed on one core. Exits with 1 when an error is above the codec's bound.");
  codecs->option_defaults()->always_capture_default();
  CodecsOptions codecs_options;
  add_codecs(*codecs, codecs_options);

  CLI::App* topology = app.add_subcommand("topology",
                                          "Show what a topology comes to for so many ranks: spectral gap, degrees, "
                                          "rounds, predicted times; draw it; or compare several.");
  topology->option_defaults()->always_capture_default();
  TopologyOptions topology_options;
  add_topology(*topology, topology_options);

  SimulateOptions simulate_options;
  const CLI::App* simulate = add_simulate(app, simulate_options);

  CLI::App* preload = app.add_subcommand("preload",
                                         "Print the path of the library by which an unmodified MPI program uses "
                                         "Gossamer: mpirun -x LD_PRELOAD=$(gossamer preload openmpi) ./program");
  std::string mpi;
  preload->add_option("MPI", mpi, "openmpi, mpich, or abi for the standard ABI of MPI 5")->required();

  read_decimal_integers(app);
  CLI11_PARSE(app, argc, argv);
  if (preload->parsed()) return run_preload(mpi);
  if (info->parsed()) return run_info(info_options);
  if (topology->parsed()) return run_topology(topology_options);
  if (simulate->parsed()) return run_simulate(simulate_options);
  if (advise->parsed()) return run_advise(advise_options);
  return codecs->parsed() ? run_codecs(codecs_options) : run_perf(perf_options, argv);
}

}  // namespace
}  // namespace gossamer::tools

int main(int argc, char** argv) {
  try {
    return gossamer::tools::run(argc, argv);
  } catch (const std::exception& error) {
    std::fprintf(stderr, "gossamer: %s\n", error.what());
    return 1;
  }
}
