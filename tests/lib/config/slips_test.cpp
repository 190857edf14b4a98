// What the library says of names that are nearly right, of commas, and of ranks that differ in one key.
#include "lib/config/slips.hpp"

#include <doctest/doctest.h>

#include "compress/codec.hpp"
#include "lib/config/difference.hpp"
#include "tests/support/library_cases.hpp"
#include "tests/support/warnings.hpp"

namespace gossamer::test::slips_test {
namespace {

/// The error of a rank that is alone.
std::string refusal(const std::string& config) {
  ThreadGroup group(1);
  const std::string transport = config.starts_with("transport=") ? "" : " transport=inproc";
  return try_comm(group, 0, config + transport) == GOSS_OK ? "nothing" : goss_last_error();
}

void check_says(const std::string& text, const std::string& words) {
  CHECK_MESSAGE(text.find(words) != std::string::npos, "'", text, "' lacks '", words, "'");
}

/// What a job prints that registers a tensor.
std::string printed_by(int ranks, const std::string& config) {
  const CapturedStderr captured;
  ThreadGroup group(ranks);
  run_ranks(ranks, [&](int rank) {
    const CommHandle comm = make_comm(group, rank, "transport=inproc " + config);
    const TensorHandle tensor = make_tensor(comm.get(), "w", {10}, "");
  });
  return captured.text();
}

std::ptrdiff_t lines_in(const std::string& text) {
  return std::ranges::count(text, '\n');
}

}  // namespace

TEST_CASE("each key, variable and codec is found when a letter is typed twice") {
  for (const Key& key : config_keys()) {
    const std::string typed = sentence(key.name, key.name.back());
    check_says(refusal(typed + "=1"), sentence("did you mean '", key.name, "'"));
    check_says(slip_in_variable(variable_of(typed)), sentence("did you mean '", variable_of(key.name), "'"));
    CHECK(slip_in_variable(variable_of(key.name)) == "");
  }
  for (const CodecEntry& entry : codecs()) check_says(refusal(sentence("codec=", entry.name, "_")), "did you mean");
}

TEST_CASE("every kind of name is found after a slip") {
  for (const auto& [config, meant] :
       std::vector<std::pair<std::string, std::string>>{{"topology=rnig", "ring"},
                                                        {"transport=tpc", "tcp"},
                                                        {"mixing=choko", "choco"},
                                                        {"outer=nestrov", "nesterov"},
                                                        {"weights=unifrom", "uniform"},
                                                        {"codec=topk:ration=0.1", "ratio"},
                                                        {"codec=topk:reduce=step", "steps"},
                                                        {"on_failure=shrnik", "shrink"},
                                                        {"on_failure=fial", "fail"},
                                                        {"node=onn", "on"},
                                                        {"threads=atuo", "auto"},
                                                        {"period=None", "none"},
                                                        {"codec=atuo", "auto"}}) {
    check_says(refusal(config), "did you mean '" + meant + "'");
  }
  CHECK(goss_config_value("", "timout", nullptr, 0, nullptr) == GOSS_ERR_ARGUMENT);
  check_says(goss_last_error(), "did you mean 'timeout'");
}

TEST_CASE("a wrong separator is answered with the right form") {
  check_says(refusal("codec=int8,topology=ring"), "write 'codec=int8 topology=ring'");
  check_says(refusal("seed=1;codec=topk:ratio=0.1"), "write 'seed=1 codec=topk:ratio=0.1'");
  check_says(refusal("topology=ring, codec=int8"), "write 'topology=ring'");
  check_says(refusal("codec=topk:ratio=0.1,topology=ring"), "blanks the keys");
  check_says(refusal("codec=topk ratio=0.01"), "codec=topk:ratio=0.01");
  check_says(refusal("codec=topk:ratio=0.01, ef=off"), "codec=topk:ratio=0.01,ef=off");
  check_says(refusal("codec=topk,ratio=0.01"), "topk:key=value");
  CHECK(refusal("codec=topk:ratio=0.01,ef=off") == "nothing");
}

TEST_CASE("a name with a comma and a key stays as it is, with one warning unless it has quotes") {
  CHECK(Config::parse("job=a,codec=int8").changed.at("job").value == "a,codec=int8");
  check_says(printed_by(2, "job=a,codec=int8"), "write 'job=a codec=int8'");
  CHECK(printed_by(2, "job='a,codec=int8'").find("comma") == std::string::npos);
  CHECK(printed_by(2, "job=a,rate=1").find("comma") == std::string::npos);
}

TEST_CASE("guessed variables are named, and the project's other variables are not") {
  check_says(slip_in_variable("GOSSAMER_SECRETFILE"), "'GOSSAMER_SECRET_FILE'");
  check_says(slip_in_variable("GOSSAMER_LOG_LEVEL"), "'GOSSAMER_LOG'");
  check_says(slip_in_variable("GOSSAMER_codec"), "'GOSSAMER_CODEC'");
  check_says(slip_in_variable("GOSSAMER_CONFIG"), "each key");
  for (const std::string name :
       {"SECRET",  "LIBRARY", "XLA",        "PMPI_MIN", "PMPI_REPORT", "BUILD",     "FULL",
        "TRIALS",  "LAB",     "LAB_SUBNET", "SCRIPTS",  "PYTHON",      "TEST_PART", "WRITE_GOLDEN",
        "VERSION", "UCX",     "COMMAND",    "HOME",     "ROOT",        "DIR",       ""}) {
    CHECK(slip_in_variable("GOSSAMER_" + name) == "");
  }
}

TEST_CASE("a misspelt variable gives one line for the job, without its value") {
  const EnvironmentVariable misspelt("GOSSAMER_SECERT", "hidden");
  CHECK(printed_by(4, "") == "gossamer[0] warn: GOSSAMER_SECERT is ignored (did you mean 'GOSSAMER_SECRET'?)\n");
  CHECK(printed_by(4, "") == "");
}

TEST_CASE("log=info describes the job, in as many lines for many ranks as for few") {
  const std::string of_few = printed_by(3, "log=info codec=int8 node=off");
  check_says(of_few, "gossamer[0] info: config: topology=ring");
  CHECK(lines_in(printed_by(8, "log=info codec=int8 node=off")) == lines_in(of_few));
}

TEST_CASE("a mismatch names the key that differs, and no other") {
  const std::string usual = Config::parse("").common();
  for (const std::string word :
       {"seed=1", "shortcuts=far", "encrypt=off", "nonfinite=pass", "topology=file:'a seed=1'"}) {
    const std::string key = word.substr(0, word.find('='));
    const std::string text = difference_of_configurations(3, Config::parse(word).common(), usual);
    check_says(text, sentence("rank 3 has ", word, " where rank 0 has ", key, "="));
    CHECK_MESSAGE(text.ends_with(" in " + variable_of(key)), text);
  }
}

}  // namespace gossamer::test::slips_test
