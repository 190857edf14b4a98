#pragma once

#include <string>

#include "lib/communicator/report/report.hpp"

/// A report and its figures, in words and as JSON.
namespace gossamer {

std::string text_of(const Report& report);
std::string json_of(const Report& report);

std::string rank_text(const Report::Rank& rank);  ///< "rank 3 on gpu7"
std::string time_text(double seconds);            ///< "0.4 s", "12 ms"
std::string rate_text(double bytes_per_second);   ///< "940 Mbit/s"
std::string percent_text(double share);           ///< "31 %"
std::string times_text(double factor);            ///< "96", "1e+30"

}  // namespace gossamer
