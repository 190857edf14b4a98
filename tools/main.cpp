#include <CLI/CLI.hpp>

#include <cstdint>
#include <cstdio>
#include <exception>
#include <new>
#include <string>
#include <vector>

#include "tools/advise.hpp"
#include "tools/codecs/codecs.hpp"
#include "tools/command_line.hpp"
#include "tools/info.hpp"
#include "tools/perf/perf.hpp"
#include "tools/perf/ranks.hpp"
#include "tools/preload.hpp"
#include "tools/simulate.hpp"
#include "tools/topology/topology.hpp"

namespace gossamer::tools {
namespace {

OptionRange counts(int least, int most) {
  return {Quantity::count, std::to_string(least), std::to_string(most)};
}
OptionRange elements(const char* most) {
  return {.kind = Quantity::count, .least = "1", .most = most, .is_binary = true};
}
OptionRange sizes(const char* least) {
  return {Quantity::size, least, "1P"};
}
OptionRange seconds(const char* least, const char* most) {
  return {Quantity::duration, least, most, "s"};
}
OptionRange microseconds(const char* least, const char* most) {
  return {Quantity::duration, least, most, "us"};
}
OptionRange rates(const char* least) {
  return {Quantity::rate, least, "1PB/s", "GB/s"};
}

void add_examples(CLI::App& app, std::initializer_list<const char*> commands) {
  std::string text = "Examples:";
  for (const char* command : commands) text += sentence("\n  ", command);
  app.footer(text);
}

void add_sizes(CLI::App& app, PerfOptions& options) {
  add_number(app, "-b,--begin", options.begin_bytes, sizes("1"),
             "smallest size per rank. The default is 4K, or --end if that is less")
      ->group("Sizes");
  add_number(app, "-e,--end", options.end_bytes, sizes("1"),
             "largest size per rank. The default is 64M, or --begin if that is more")
      ->group("Sizes");
  add_number(app, "-f,--factor", options.factor, counts(2, 1024), "ratio of each size to the one before")
      ->group("Sizes");
  app.add_option("--tensors", options.tensors,
                 "time all gradients of this model at once, instead of one tensor of each size")
      ->check(one_of({"resnet50"}))
      ->group("Sizes");
}

void add_subject(CLI::App& app, PerfOptions& options) {
  app.add_option("-c,--codec", options.codec_option,
                 "codec spec, e.g. topk:ratio=0.01. The default is the codec of --config, or identity")
      ->group("What is timed");
  app.add_option("-t,--topology", options.topology, "topology spec, e.g. torus:2x2")->group("What is timed");
  app.add_option("--transport", options.transport, "the transport: auto, ucx, tcp, mpi or inproc")
      ->group("What is timed");
  app.add_option("--config", options.config, "more configuration, as \"key=value key=value\"")->group("What is timed");
  add_choice(
      app, "-d,--dtype", options.dtype,
      {{"float32", GOSS_FLOAT32}, {"float64", GOSS_FLOAT64}, {"float16", GOSS_FLOAT16}, {"bfloat16", GOSS_BFLOAT16}},
      "element type")
      ->group("What is timed");
  const std::vector<std::pair<std::string_view, PerfOp>> ops = {{"sum", PerfOp::sum},
                                                                {"mean", PerfOp::mean},
                                                                {"mix", PerfOp::mix},
                                                                {"push", PerfOp::push},
                                                                {"reduce-scatter", PerfOp::reduce_scatter},
                                                                {"allgather", PerfOp::all_gather}};
  add_choice(
      app, "-o,--op", options.op, ops,
      "the call. sum and mean are all-reduces. For reduce-scatter and allgather the size is that of all shards "
      "together. mix is a round of gossip, shown beside plain messages of the same size. push is a push and a pull")
      ->group("What is timed");
  app.add_flag("--device", options.device,
               "keep the data in GPU memory (CUDA). The ranks of a host take its GPUs in turn")
      ->group("What is timed");
  app.add_flag("--alloc", options.alloc, "keep the data in memory from goss_alloc, which ranks of a host sum in place")
      ->excludes("--device")
      ->group("What is timed");
  add_seed(app, options.seed, "seed of the inputs")->group("What is timed");
}

void add_run(CLI::App& app, PerfOptions& options) {
  add_number(app, "-n,--iterations", options.iterations, counts(1, 1000000),
             "timed calls per size; for the number of ranks see --ranks")
      ->group("Run");
  add_number(app, "-w,--warmup", options.warmup, counts(0, 1000000), "calls before the timed calls")->group("Run");
  auto* ranks = add_number(app, "--ranks", options.ranks, counts(1, kMostLocalRanks),
                           "start this many processes here, without mpirun")
                    ->group("Run");
  auto* inproc = add_number(app, "--inproc", options.inproc, counts(1, kMostLocalRanks),
                            "run the ranks as this many threads of one process")
                     ->group("Run");
  auto* against = app.add_option("--against", options.against,
                                 "alternate with MPI_Allreduce of the mpirun that started this, and print the ratio")
                      ->check(one_of({"mpi"}))
                      ->group("Run");
  inproc->excludes(ranks)->excludes(against);
  ranks->excludes(against);
  app.add_flag("--check", options.check,
               "exit with 1 if ranks disagree, result and residuals miss the sum, or an error is above the codec's "
               "bound. A round of gossip "
               "must follow the mixing matrix, and keep the sum")
      ->group("Run");
  auto* explain = app.add_flag("--explain", options.explain,
                               "show the predicted and measured bytes of each way to sum this codec's payloads, and "
                               "the choice of reduce=auto")
                      ->group("Run");
  auto* json =
      app.add_flag("--json", options.json, "one JSON object instead of the table")->excludes(explain)->group("Run");
  const auto check_factor = [](const std::string& text) {
    const double factor = parse_real(text).value_or(0);
    return factor >= 1 && factor <= 1e6 ? "" : "'" + text + "' is not valid; write a number from 1 to 1000000";
  };
  auto* slow =
      app.add_option(
             "--slow", options.slow,
             "let rank 0 work this many times longer in every second trial, and show the other ranks' steps per second")
          ->type_name("NUMBER")
          ->default_str("")
          ->check(CLI::Validator(check_factor, "1 to 1000000"))
          ->excludes(app.get_option("--check"))
          ->excludes(json)
          ->excludes(explain)
          ->excludes(app.get_option("--alloc"))
          ->group("Run");
  add_number(app, "--work", options.work_seconds, seconds("1us", "1min"),
             "time for which a rank sleeps before each step of --slow")
      ->needs(slow)
      ->group("Run");
}

void add_step(CLI::App& app, PerfOptions& options) {
  auto* step = add_number(app, "--step", options.step_seconds, seconds("1ms", "1h"),
                          "time training steps with this compute time. Shows when each gradient arrives, with and "
                          "without priority for the first layers")
                   ->needs(app.get_option("--tensors"))
                   ->group("Run");
  for (const char* other : {"--op", "--device", "--alloc", "--against", "--check", "--explain", "--slow"})
    step->excludes(app.get_option(other));
  app.add_option("--svg", options.svg, "draw the training steps into this file")->needs(step)->group("Run");
}

void add_info(CLI::App& app, InfoOptions& options) {
  auto* name = app.add_option("NAME", options.name,
                              "show only this codec, topology, gossip method, outer optimiser, transport or key. A "
                              "name such as codecs shows a whole list");
  auto* all =
      app.add_flag("--all", options.all,
                   "also show all names with their keys. That is the default unless the output goes to a terminal")
          ->excludes(name);
  auto* json = app.add_flag("--json", options.json, "one JSON object instead of text");
  auto* topology =
      app.add_option("-t,--topology", options.topology,
                     "make a communicator of this topology, such as auto, and show its dimensions, its measured links "
                     "and the reason for its choice. Ranks come from mpirun, torchrun, --ranks or --inproc")
          ->type_name("SPEC")
          ->excludes(json)
          ->excludes(name)
          ->excludes(all);
  app.add_option("--config", options.config, "more configuration of that communicator, as \"key=value key=value\"")
      ->needs(topology);
  auto* ranks = add_number(app, "--ranks", options.ranks, counts(1, kMostLocalRanks),
                           "start this many processes here, without mpirun")
                    ->needs(topology);
  add_number(app, "--inproc", options.inproc, counts(1, kMostLocalRanks),
             "run the ranks as this many threads of one process")
      ->needs(topology)
      ->excludes(ranks);
}

CLI::Option* add_transport_speed(CLI::App& app, double& speed) {
  return add_number(app, "--transport-speed", speed, rates("1mbit"),
                    "rate at which a rank's processor sends and receives messages, such as 1GB/s under TCP. By default "
                    "messages cost the processor nothing");
}

void add_advise(CLI::App& app, AdviseOptions& options) {
  app.add_option(
         "-m,--model", options.model,
         "the model whose gradients the ranks exchange: resnet50, or a number of weights such as 125M, 7B or 1.5e9")
      ->required();
  add_number(app, "--step", options.step_seconds, seconds("1us", "1000000s"),
             "compute time of a step. Adds advice on outer steps");
  auto* ranks =
      add_number(app, "--ranks", options.ranks, counts(1, 65536),
                 "start this many processes here, without mpirun; with --link: the number of ranks to predict for");
  OptionRange rates_with_unit = rates("1bit");
  rates_with_unit.needs_unit = true;
  auto* link = add_number(app, "--link", options.link, rates_with_unit,
                          "predict for this rate of each host's link, e.g. 1gbit, instead of measuring between ranks")
                   ->needs(ranks);
  add_number(app, "--hosts", options.hosts, counts(1, 65536),
             "the number of hosts to predict for. By default each rank has its own host")
      ->needs(link);
  add_number(app, "--latency", options.latency_us, microseconds("0", "1000s"), "latency of the links to predict for")
      ->needs(link);
  app.add_flag("--json", options.json, "one JSON object instead of text");
  add_transport_speed(app, options.transport_speed)->needs(link);
}

void add_codecs(CLI::App& app, CodecsOptions& options) {
  app.add_option("-c,--codec", options.codecs,
                 "codec spec, e.g. topk:ratio=0.01. The option may be repeated. The default is all codecs")
      ->allow_extra_args(false);
  auto* input = app.add_option("-i,--input", options.inputs,
                               "gradients in a file of NumPy (.npy, .npz), of safetensors, or of lammps_surrogate "
                               "--record; give one file for each rank, or more")
                    ->type_name("FILE");
  add_number(app, "--at-least", options.at_least, OptionRange{Quantity::count, "0", "1P"},
             "leave out recorded tensors with fewer elements")
      ->needs(input);
  add_number(app, "--count", options.count, elements("4G"), "measure on a matrix of this many normal values")
      ->excludes(input);
  add_number(app, "--ranks", options.ranks, counts(1, 65536), "ranks of the ring");
  add_seed(app, options.seed, "seed of the normal values");
  app.add_flag("--device", options.device, "also time the kernels on the first GPU, for codecs that have them");
  auto* markdown = app.add_flag("--markdown", options.markdown, "a Markdown table");
  app.add_flag("--json", options.json, "one JSON object instead of the table")->excludes(markdown);
}

void add_graph(CLI::App& app, TopologyOptions& options) {
  app.add_option("spec", options.spec, "topology spec, e.g. base:k=1")->type_name("SPEC");
  add_number(app, "-n,--ranks", options.ranks, counts(1, 65536), "number of ranks");
  add_number(app, "--hosts", options.hosts, counts(1, 65536),
             "number of hosts, over which the ranks are spread evenly");
  app.add_option("--weights", options.weights, "rule for the weights of the edges, e.g. metropolis");
  add_seed(app, options.seed, "seed of random graphs");
  app.add_option("--svg", options.svg, "draw the graph into this file; needs Graphviz")->type_name("FILE");
  app.add_option("--dot", options.dot, "write the graph in Graphviz's language")->type_name("FILE");
  app.add_option("--layout", options.layout, "Graphviz's program; by default circo, or fdp for several hosts")
      ->check(one_of({"dot", "neato", "fdp", "sfdp", "circo", "twopi"}));
}

void add_topology(CLI::App& app, TopologyOptions& options) {
  add_graph(app, options);
  app.add_option("--compare", options.compare,
                 "rank these specs by their predicted time. The word all stands for every topology")
      ->type_name("SPEC");
  auto* bytes = add_number(app, "-b,--bytes", options.bytes, sizes("0"), "size of a payload; 0: see --count");
  add_number(app, "--count", options.count, elements("256M"), "values in the tensor that --codec encodes")
      ->excludes(bytes);
  app.add_option("-c,--codec", options.codec, "codec whose payload is sent, e.g. topk:ratio=0.01")->excludes(bytes);
  add_number(app, "--latency", options.latency_us, microseconds("0", "1000s"),
             "latency of a message. With --hosts, the latency between hosts");
  add_number(app, "--bandwidth", options.bandwidth, rates("1bit"),
             "rate of a rank's link. With --hosts, the rate of a host's link");
  app.add_flag("--json", options.json, "one JSON object instead of text");
}

void add_cluster(CLI::App& app, SimulateOptions& options) {
  const OptionRange up_to_most_ranks = counts(1, SimulateOptions::kMostRanks);
  const OptionRange link = rates("1mbit");  // Engines wake up every 5 ms of virtual time, which takes real time.
  app.option_defaults()->group("Cluster");
  add_number(app, "--ranks", options.ranks, up_to_most_ranks, "number of ranks");
  add_number(app, "--hosts", options.hosts, up_to_most_ranks,
             "number of hosts, which have equally many ranks. By default each rank has its own host");
  add_number(app, "--latency", options.latency_us, microseconds("10ns", "1s"), "latency of a message between hosts");
  add_number(app, "--bandwidth", options.bandwidth, link, "rate of each host's link, each way");
  auto* racks =
      add_number(app, "--racks", options.racks, up_to_most_ranks, "number of racks, which have equally many hosts");
  racks->needs(
      add_number(app, "--uplink", options.uplink, link, "rate of each rack's link to the other racks, each way")
          ->needs(racks));
}

CLI::App* add_simulate(CLI::App& parent, SimulateOptions& options) {
  CLI::App& app =
      *parent.add_subcommand("simulate",
                             "Time all-reduces or gossip on thousands of simulated ranks. The library's real "
                             "calls run in this process, in virtual time. Exits with 1 when ranks differ.");
  add_examples(app, {"gossamer simulate --ranks 256 --bandwidth 100Gbps --latency 2us --bytes 64KiB"});
  add_cluster(app, options);
  add_transport_speed(app, options.transport_speed);
  app.option_defaults()->group("What is simulated");
  app.add_option("-o,--op", options.op, "an all-reduce, or a round of gossip")->check(one_of({"allreduce", "mix"}));
  app.add_option("-t,--topology", options.topology,
                 "topology spec, e.g. torus:64x64. The default is the library's choice");
  app.add_option("-c,--codec", options.codecs, "one or more codec specs, e.g. identity int8");
  add_number(app, "-b,--bytes", options.bytes, sizes("0"),
             "one or more sizes of a float32 tensor, of at most 4G. The default is 8 and 1M");
  app.add_option(
      "--codec-speed", options.codec_speeds,
      "rate at which a rank's processor encodes and decodes the tensor in a call, such as 2GB/s. The word measured "
      "takes one core of this machine. Give one value, or a value for each codec. By default arithmetic takes no time");
  app.add_option("--config", options.config, "more configuration, as \"key=value key=value\"");
  app.option_defaults()->group("Run");
  add_number(app, "-n,--iterations", options.iterations, counts(1, 1000000),
             "timed calls, of which the mean is shown; for the number of ranks see --ranks");
  add_number(app, "-w,--warmup", options.warmup, counts(0, 1000000), "calls before the timed calls");
  app.add_option("--values", options.values,
                 "whether ranks compute with real values. never: a dry run, in which messages carry only their "
                 "lengths. auto: a dry run, where possible, if all tensors together have more than 1 GiB")
      ->check(one_of({"auto", "always", "never"}));
  add_number(app, "--memory", options.memory_bytes, sizes("0"),
             "memory that the simulation may take. 0: half of this machine's memory");
  app.add_flag("--json", options.json, "one JSON object instead of the table");
  return &app;
}

const CLI::App* add_perf_command(CLI::App& app, PerfOptions& options) {
  CLI::App* perf = app.add_subcommand("perf",
                                      "Time all-reduces, reduce-scatters, all-gathers or gossip. Ranks come from "
                                      "mpirun (Open MPI, MPICH), from torchrun "
                                      "--no_python, from --ranks or from --inproc.");
  perf->option_defaults()->always_capture_default();
  add_sizes(*perf, options);
  add_subject(*perf, options);
  add_run(*perf, options);
  add_step(*perf, options);
  add_examples(*perf, {"gossamer perf --ranks 2 --codec int8 --end 64KiB --check",
                       "mpirun --host node1,node2 gossamer perf --check"});
  return perf;
}

const CLI::App* add_advise_command(CLI::App& app, AdviseOptions& options) {
  CLI::App* advise = app.add_subcommand("advise",
                                        "Recommend a configuration for a model, from measured or given links. Ranks "
                                        "come from mpirun, torchrun or --ranks.");
  add_advise(*advise, options);
  add_examples(*advise, {"gossamer advise --model 125M --ranks 8 --link 1Gbps --latency 5ms --step 300ms",
                         "mpirun --host node1,node2 gossamer advise --model 7B"});
  return advise;
}

const CLI::App* add_codecs_command(CLI::App& app, CodecsOptions& options) {
  CLI::App* codecs = app.add_subcommand("codecs",
                                        "Compare codecs: size, error and speed of one payload, and bytes and errors in "
                                        "a real ring. Exits with 1 when an error is above the codec's bound.");
  codecs->option_defaults()->always_capture_default();
  add_codecs(*codecs, options);
  add_examples(*codecs, {"gossamer codecs --codec int8 --codec topk:ratio=0.01 --count 256K"});
  return codecs;
}

const CLI::App* add_topology_command(CLI::App& app, TopologyOptions& options) {
  CLI::App* topology = app.add_subcommand(
      "topology", "Show, draw or compare topologies: spectral gap, degrees, rounds and predicted times.");
  topology->option_defaults()->always_capture_default();
  add_topology(*topology, options);
  add_examples(*topology, {"gossamer topology torus:4x4 --ranks 16 --bandwidth 10Gbps",
                           "gossamer topology --ranks 16 --compare ring exponential"});
  return topology;
}

// -n gives the ranks to mpirun and to `gossamer topology`, but the calls to `perf` and `simulate`.
void warn_of_short_n(const CLI::App& command, const std::vector<std::string>& words) {
  if (std::ranges::none_of(words, [](const std::string& word) { return word.starts_with("-n"); })) return;
  std::fprintf(stderr, "gossamer %s: -n is the number of timed calls; --ranks gives the number of ranks\n",
               command.get_name().c_str());
}

int run(int argc, char** argv) {
  CLI::App app("Gossamer: compressed averaging of gradients between ranks, without a master", "gossamer");
  app.set_version_flag("--version", goss_version());
  app.require_subcommand(1);
  app.formatter(std::make_shared<HelpFormatter>());
  app.failure_message(explain_mistake);
  app.footer("gossamer SUBCOMMAND --help has the options, and examples.");
  app.option_defaults()->always_capture_default();

  CLI::App* info =
      app.add_subcommand("info", "Show this build and this machine's devices, or a codec, topology or key");
  InfoOptions info_options;
  add_info(*info, info_options);
  add_examples(*info, {"gossamer info", "gossamer info int8", "gossamer info --topology auto --ranks 2"});

  PerfOptions perf_options;
  const CLI::App* perf = add_perf_command(app, perf_options);

  AdviseOptions advise_options;
  const CLI::App* advise = add_advise_command(app, advise_options);

  CodecsOptions codecs_options;
  const CLI::App* codecs = add_codecs_command(app, codecs_options);

  TopologyOptions topology_options;
  const CLI::App* topology = add_topology_command(app, topology_options);

  SimulateOptions simulate_options;
  const CLI::App* simulate = add_simulate(app, simulate_options);

  CLI::App* preload =
      app.add_subcommand("preload", "Print the path of the library to preload into an unmodified MPI program");
  std::string mpi;
  preload->add_option("MPI", mpi, "openmpi, mpich, or abi for the standard ABI of MPI 5")->required();
  add_examples(*preload, {"mpirun -x LD_PRELOAD=$(gossamer preload openmpi) ./program"});

  std::vector<std::string> words(argv + 1, argv + argc);
  if (!words.empty() && words.front() == "help") {
    words.erase(words.begin());
    words.emplace_back("--help");
  }
  try {
    app.parse(std::vector<std::string>(words.rbegin(), words.rend()));
  } catch (const CLI::ParseError& error) {
    return app.exit(error);
  }
  if (simulate->parsed() && simulate->count("--ranks") == 0) warn_of_short_n(*simulate, words);
  if (perf->parsed() && perf_options.ranks + perf_options.inproc == 0 && !has_launcher()) warn_of_short_n(*perf, words);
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
  } catch (const std::bad_alloc&) {
    std::fprintf(stderr, "gossamer: out of memory; take smaller sizes or fewer ranks\n");
    return 1;
  } catch (const std::exception& error) {
    std::fprintf(stderr, "gossamer: %s\n", error.what());
    return 1;
  }
}
