#include <cstring>

#include "lib/api/guard.hpp"
#include "lib/communicator/report/report_text.hpp"

using namespace gossamer;

goss_status goss_comm_report(goss_comm* comm, goss_format format, char* text, size_t capacity) {
  return guard([&] {
    Communicator& communicator = comm_between_steps(comm, "goss_comm_report");
    const Report report = make_report(communicator.team(), gather_figures(communicator));
    if (format != GOSS_TEXT && format != GOSS_JSON && format != GOSS_JSON_AND_TEXT) {
      fail(Status::argument, "format is neither GOSS_TEXT nor GOSS_JSON nor GOSS_JSON_AND_TEXT");
    }
    if (text == nullptr && capacity == 0) return;
    std::string words = format == GOSS_TEXT ? text_of(report) : json_of(report);
    if (format == GOSS_JSON_AND_TEXT) words += '\0' + text_of(report);
    if (words.size() >= capacity) {
      fail(Status::argument, "capacity is ", capacity, ", and the report has ", words.size() + 1,
           " bytes: GOSS_REPORT_BYTES always suffice", format == GOSS_JSON_AND_TEXT ? " for each format" : "");
    }
    std::memcpy(&required(text, "text"), words.c_str(), words.size() + 1);
  });
}
