#include "lib/communicator/report/final_report.hpp"

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <map>

#include "lib/communicator/report/report_text.hpp"

namespace gossamer {
namespace {

constexpr double kSecondsForOthers = 10;

/// Further communicators of this process get "run-2.json" for "run.json", and so on.
std::filesystem::path unused_path(const std::filesystem::path& wanted) {
  static std::mutex mutex;
  static std::map<std::filesystem::path, int> uses;
  const std::scoped_lock lock(mutex);
  const int number = ++uses[wanted];
  if (number == 1) return wanted;
  return wanted.parent_path() / sentence(wanted.stem().string(), "-", number, wanted.extension().string());
}

void write(const Report& report, const Team& team) {
  if (team.config.report != "stderr") {
    const std::filesystem::path path = unused_path(team.config.report);
    if (std::ofstream file(path);
        file << (path.extension() == ".json" ? json_of(report) : text_of(report)) << std::flush) {
      return;
    }
    team.log.warn("report=: cannot write ", path.string(), ": ", std::strerror(errno));
  }
  std::fputs(text_of(report).c_str(), stderr);
}

}  // namespace

void write_final_report(Communicator& comm) noexcept {
  const Team& team = comm.team();
  if (team.config.report.empty()) return;
  const std::optional<Error> error = error_of([&] {
    std::vector<RankFigures> figures{own_figures(comm)};
    if (!comm.is_in_step()) error_of([&] { figures = gather_figures(comm, kSecondsForOthers); });
    if (team.rank == 0 && figures.front().steps > 0) write(make_report(team, figures), team);
  });
  if (error) error_of([&] { team.log.warn("report=: ", error->what()); });
}

}  // namespace gossamer
