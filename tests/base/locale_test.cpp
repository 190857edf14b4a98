// A program may set its user's locale, which may have decimal commas. Gossamer reads and writes numbers the same way
// under every locale.
#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "lib/config/config.hpp"
#include "tests/support/foreign_locale.hpp"
#include "tests/support/library_cases.hpp"
#include "topology/topology.hpp"

namespace gossamer::test::locale_test {
namespace {

class ScratchFile {
 public:
  explicit ScratchFile(const std::string& name)
      : path_(std::filesystem::temp_directory_path() / ("gossamer_locale_test." + std::to_string(::getpid()) + name)) {}
  ~ScratchFile() { std::filesystem::remove(path_); }
  ScratchFile(const ScratchFile&) = delete;
  ScratchFile& operator=(const ScratchFile&) = delete;
  [[nodiscard]] std::string path() const { return path_.string(); }

 private:
  std::filesystem::path path_;
};

CommHandle alone(const std::string& config) {
  ThreadGroup group(1);
  return make_comm(group, 0, "transport=inproc " + config);
}

std::string refusal(const std::string& config) {
  try {
    alone(config);
    return "nothing";
  } catch (const std::exception& error) {
    return error.what();
  }
}

}  // namespace

TEST_CASE("the test's locales write numbers with commas") {
  under_foreign_locales([] {
    char text[16];
    std::snprintf(text, sizeof text, "%.1f", 1.5);
    CHECK(std::string(text) == "1,5");
  });
}

TEST_CASE("decimal options are read under every locale") {
  under_foreign_locales([] {
    const std::vector<float> in = normal_values(1, 0, 0, 1000);
    std::vector<float> out(in.size());
    const std::size_t dims[] = {in.size()};
    std::size_t bytes = 0;
    CHECK(goss_codec_apply("topk:ratio=0.01", in.data(), out.data(), 1, dims, 1, &bytes) == GOSS_OK);
    CHECK(std::count(out.begin(), out.end(), 0.0F) == 990);
    CHECK(describe(alone("timeout=12.5").get()).find(" timeout=12.5 ") != std::string::npos);
  });
}

TEST_CASE("a decimal comma is refused in the same words under every locale") {
  const EnvironmentVariable timeout("GOSSAMER_TIMEOUT", "1,5");
  const std::string expected = refusal("");
  CHECK(expected.find("timeout=1,5 is not valid; timeout is a duration such as 30, 500ms") != std::string::npos);
  under_foreign_locales([&] { CHECK(refusal("") == expected); });
}

TEST_CASE("ranks of equal configuration agree whatever their locales are") {
  const std::string expected = Config::parse("seed=1234567").common();
  CHECK(expected.find("min_compress=1024") != std::string::npos);
  under_foreign_locales([&] { CHECK(Config::parse("seed=1234567").common() == expected); });
}

TEST_CASE("variables of the environment are found under every locale") {
  const EnvironmentVariable minimum("GOSSAMER_MIN_COMPRESS", "7");
  under_foreign_locales([] { CHECK(Config::parse("").min_compress == 7); });
}

TEST_CASE("a trace is JSON under every locale") {
  under_foreign_locales([] {
    const ScratchFile trace(".0.json");
    const std::string path = trace.path();
    {
      const CommHandle comm = alone("trace=" + path.substr(0, path.size() - std::string(".0.json").size()));
      const TensorHandle tensor = make_tensor(comm.get(), "w", {5000}, "int8");
      std::vector<float> data(5000, 1.0F);
      CHECK(goss_allreduce(tensor.get(), data.data(), GOSS_SUM) == GOSS_OK);
    }
    std::ifstream file(path);
    const nlohmann::json events = nlohmann::json::parse(file, nullptr, false);
    REQUIRE(events.size() == 1);
    CHECK(events[0].at("ts").is_number());
    CHECK(events[0].at("dur").is_number());
    CHECK(events[0].at("args").size() == 5);
  });
}

TEST_CASE("graphs are read and drawn alike under every locale") {
  const ScratchFile edges(".txt");
  std::ofstream(edges.path()) << "0 1 0.25\n1 2 0.25\n2 0 0.25\n";
  const std::vector<Place> many(1200);
  const std::string drawn = to_dot(Topology::from_spec("ring", many), many);
  under_foreign_locales([&] {
    const std::vector<Place> three(3);
    CHECK(Topology::from_spec("file:" + edges.path(), three).at(0, 0).self_weight == doctest::Approx(0.5));
    const bool drawn_alike = to_dot(Topology::from_spec("ring", many), many) == drawn;
    CHECK(drawn_alike);
  });
}

}  // namespace gossamer::test::locale_test
