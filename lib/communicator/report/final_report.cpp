#include "lib/communicator/report/final_report.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <filesystem>
#include <map>

#include "base/descriptors.hpp"
#include "base/did_you_mean.hpp"
#include "base/text.hpp"
#include "lib/communicator/report/report_text.hpp"

namespace gossamer {
namespace {

constexpr std::array<std::string_view, 3> kStreamsOfReport = {"stderr", "stdout", "json"};

bool is_stream(std::string_view place) {
  return std::ranges::count(kStreamsOfReport, place) > 0;
}

/// Ranks that go on must not reach their timeout. Under fault tolerance a rank stays no longer than it does anyway.
double seconds_for_others(const Config& config) {
  return std::min(config.shrinks || config.survives ? 5.0 : 10.0, config.timeout_seconds / 2);
}

/// Returns 0, or the errno that writing the file would give. The file is not opened, since that would end a pipe.
int obstacle_to_writing(const std::filesystem::path& file) {
  std::error_code ignored;
  if (std::filesystem::is_directory(file, ignored)) return EISDIR;
  if (access(file.c_str(), W_OK) == 0) return 0;
  if (errno != ENOENT) return errno;
  const std::filesystem::path folder = file.has_parent_path() ? file.parent_path() : ".";
  return access(folder.c_str(), W_OK | X_OK) == 0 ? 0 : errno;
}

/// Further communicators of this process get "run-2.json" for "run.json", and so on. They share a pipe or a device.
std::filesystem::path unused_path(const std::filesystem::path& wanted) {
  static std::mutex mutex;
  static std::map<std::filesystem::path, int> uses;
  const std::scoped_lock lock(mutex);
  const int number = ++uses[wanted];
  if (std::error_code ignored; number == 1 || std::filesystem::is_other(wanted, ignored)) return wanted;
  return wanted.parent_path() / sentence(wanted.stem().string(), "-", number, wanted.extension().string());
}

/// Returns 0, or the errno of the failure. Waits neither for a pipe's reader, nor for room in the pipe.
int write_file(const std::filesystem::path& path, std::string_view text) {
  reserve_standard_descriptors();
  const Fd file(::open(path.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_NONBLOCK | O_CLOEXEC, 0666));
  return file.valid() ? write_without_signals(file.get(), text) : errno;
}

void write(const Report& report, const Team& team) {
  const std::string& place = team.config.report;
  if (!is_stream(place)) {
    const std::filesystem::path path = unused_path(std::filesystem::path(team.config.folder) / place);
    const bool is_json = in_lower_case(path.extension().string()) == ".json";
    const int error = write_file(path, is_json ? json_of(report) : text_of(report));
    if (error == 0) return;
    team.log.warn("report=: cannot write ", path.string(), ": ", std::strerror(error));
  }
  write_without_signals(place == "stdout" ? STDOUT_FILENO : STDERR_FILENO,
                        place == "json" ? json_of(report) : text_of(report));
}

}  // namespace

void check_place_of_report(const std::string& place, const Log& log) {
  if (place.empty() || is_stream(place)) return;
  if (const int error = obstacle_to_writing(place)) {
    log.warn("report=: cannot write ", place, ": ", std::strerror(error),
             ". Unless that changes before the job ends, the report goes to stderr");
  } else if (place.find_first_of("./") == std::string::npos) {
    const std::string hint = did_you_mean(place, kStreamsOfReport);
    if (!hint.empty()) log.warn("report=", place, " is taken for the name of a file", hint);
  }
}

void write_final_report(Communicator& comm) noexcept {
  const Team& team = comm.team();
  if (team.config.report.empty()) return;
  const std::optional<Error> error = error_of([&] {
    std::vector<RankFigures> figures{own_figures(comm)};
    if (!comm.is_in_step()) error_of([&] { figures = gather_figures(comm, seconds_for_others(team.config)); });
    if (team.rank == 0 && figures.front().total.steps > 0) write(make_report(team, figures), team);
  });
  if (error) error_of([&] { team.log.warn("report=: ", error->what()); });
}

}  // namespace gossamer
