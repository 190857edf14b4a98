#include <cstring>

#include "lib/api/guard.hpp"
#include "lib/communicator/report/report_text.hpp"

using namespace gossamer;

goss_status goss_comm_report(goss_comm* comm, goss_format format, char* text, size_t capacity) {
  return guard([&] {
    Communicator& communicator = comm_between_steps(comm, "goss_comm_report");
    const Report report = make_report(communicator.team(), gather_figures(communicator));
    if (format != GOSS_TEXT && format != GOSS_JSON) fail(Status::argument, "format is neither GOSS_TEXT nor GOSS_JSON");
    if (text == nullptr && capacity == 0) return;
    const std::string words = format == GOSS_JSON ? json_of(report) : text_of(report);
    if (words.size() >= capacity) {
      fail(Status::argument, "capacity is ", capacity, ", and the report has ", words.size() + 1,
           " bytes: GOSS_REPORT_BYTES always suffice");
    }
    std::memcpy(&required(text, "text"), words.c_str(), words.size() + 1);
  });
}
