#include "lib/communicator/report/advice.hpp"

#include "lib/communicator/report/report_text.hpp"
#include "lib/gossip/registry.hpp"

namespace gossamer {
namespace {

bool is_of_mixes(Cargo cargo) {
  return cargo == Cargo::mixes || cargo == Cargo::other_mixes;
}

std::string way_to_fewer_mixes(const Config& config) {
  if (config.period_seconds) {  // every_from= must then stay a multiple of every=.
    return config.every_from > 0 ? "raise every=, every_from= and period= by one factor" : "raise every= and period=";
  }
  if (config.late > 0) return "raise every= and late=";
  const bool is_mean = std::holds_alternative<MeanOfAll>(find_gossip_method(config.mixing).kind);
  return is_mean ? "raise every=, or hide the exchange by late=" : "raise every=";
}

/// Returns nothing if no key helps.
std::string way_to_fewer_bytes(Cargo cargo, const Config& config) {
  const char* const int8 = "take codec=int8, which sends one byte for each value";
  switch (cargo) {
    case Cargo::sums:
      return int8;
    case Cargo::small_sums:
      return sentence(config.codec == "identity" ? "take codec=int8 and " : "take ",
                      "min_compress=0, since tensors of fewer than ", config.min_compress, " values stay uncompressed");
    case Cargo::exact_sums:
      return "register the large tensors with the codec int8 instead of identity";
    case Cargo::plain_sums:
      return "sum gradients by goss_allreduce_arrays with a codec such as int8, instead of goss_comm_allreduce";
    case Cargo::compressed_sums:
      return "take outer steps, which send far fewer bytes";
    case Cargo::mixes:
      return takes_codecs(find_gossip_method(config.mixing)) ? sentence(int8, ", or ", way_to_fewer_mixes(config))
                                                             : way_to_fewer_mixes(config);
    case Cargo::other_mixes:
      return way_to_fewer_mixes(config);
    case Cargo::pushes:
      return "push less often";
    case Cargo::other:
      break;
  }
  return "";
}

std::string way_to_fewer_trips(const Report& report, const Config& config) {
  if (is_of_mixes(report.cargo)) return way_to_fewer_mixes(config);
  if (report.cargo == Cargo::pushes) return config.staleness ? "raise staleness=" : "";
  if (report.cargo == Cargo::other) return "";
  const bool has_many_calls = report.recent.exchanges > 2 * report.recent.steps;
  return has_many_calls ? "start all calls of a step before the first wait, or take outer steps" : "take outer steps";
}

/// The library cannot tell whether a program waits that waits elsewhere.
std::string with_cure(const Report& report, const std::string& finding, std::string cure) {
  if (cure.empty()) return finding;
  if (report.recent.unseen_waits > 0) return sentence(finding, " Unless other work hides this time, ", cure, ".");
  cure.front() = static_cast<char>(cure.front() - 'a' + 'A');
  return sentence(finding, " ", cure, ".");
}

/// Compression pays if the bytes that it saves would take longer than the codec does.
std::string advice_on_codec(const Report& report, const Config& config) {
  constexpr double kNoticeable = 0.05;  // of the time
  if (report.cargo != Cargo::compressed_sums || (report.hosts > 1 && !report.slowest_link)) return "";
  const Cost& recent = report.recent;
  const double rate = report.hosts > 1 ? report.slowest_link->bytes_per_second : kAssumedWithinHost.bytes_per_second;
  const double saved_seconds = report.bytes_saved(recent) / rate;
  if (recent.codec_seconds <= saved_seconds + kNoticeable * recent.seconds) return "";
  return sentence("compression does not pay here: it has recently taken ", time_text(recent.codec_seconds),
                  ", and saved ", time_text(saved_seconds),
                  config.codec == "identity" ? ". Give the tensors the codec identity." : ". Take codec=identity.");
}

/// On a slow link the cipher works while the bytes before are on their way, and takes a small part of the waiting.
std::string advice_on_encryption(const Report& report) {
  constexpr double kOfWaiting = 0.25;
  constexpr double kNoticeable = 0.05;  // of the time
  const Cost& recent = report.recent;
  const double seconds = std::min(recent.tls_seconds, recent.waiting_seconds);
  if (seconds <= kOfWaiting * recent.waiting_seconds || seconds <= kNoticeable * recent.seconds) return "";
  return with_cure(report, sentence("encryption takes ", percent_text(seconds / recent.seconds), " of the time."),
                   "if you trust everybody on this network, take encrypt=off");
}

/// The network causes only the waits that all ranks have. They are for bytes, or else for round trips.
std::string advice_on_network(const Report& report, const Config& config) {
  constexpr double kMuch = 0.25;
  constexpr double kFastLink = 5e9 / 8;  // From this rate on, no codec keeps up with the link.
  constexpr double kLongTrip = 1e-3;     // seconds
  if (!report.slowest_link || !report.farthest_link || report.least_waiting_share < kMuch) return "";
  const Cost& recent = report.recent;
  const double waiting = report.least_waiting_share;
  const double rate = report.slowest_link->bytes_per_second;
  const double sending = std::min(recent.bytes_sent / rate / recent.seconds, waiting);
  const Report::Trip& trip = *report.farthest_link;
  const double in_trips = recent.exchanges * trip.seconds / recent.seconds;
  if (sending < waiting / 2 && trip.seconds >= kLongTrip && in_trips >= kMuch * waiting) {
    return with_cure(report,
                     sentence("calls wait for round trips of ", time_text(trip.seconds), " between ", trip.from.host,
                              " and ", trip.to.host, ", which no codec shortens."),
                     way_to_fewer_trips(report, config));
  }
  if (rate > kFastLink || sending < kMuch) return "";
  return with_cure(report, sentence("sending takes ", percent_text(sending), " of the time."),
                   way_to_fewer_bytes(report.cargo, config));
}

std::string advice_on_late_rank(const Report& report, const Config& config) {
  const Report::LateRank& late = *report.slowest_rank;
  const bool takes_period =
      is_of_mixes(report.cargo) && config.every > 1 && config.every_from % config.every == 0 && !config.period_seconds;
  const std::string how = report.recent.unseen_waits > 0 ? "" : time_text(late.seconds_per_step) + " ";
  return sentence(rank_text(late.rank), " comes ", how, "late in each ", report.step, ". Give it less work",
                  takes_period && report.outer ? ", or set period=." : ".");
}

}  // namespace

std::vector<std::string> advice_on(const Report& report, const Config& config) {
  constexpr double kSlowLink = 0.25;  // of the fastest link's rate
  std::vector<std::string> advice;
  if (const auto& large = report.largest_rank) {
    advice.push_back(sentence(rank_text(large->rank), " has had values about ", times_text(large->times),
                              " times as large as those of the other ranks. Check its data."));
  }
  if (report.slowest_rank) advice.push_back(advice_on_late_rank(report, config));
  if (const auto& link = report.slowest_link;
      link && report.uses_rings && link->bytes_per_second < kSlowLink * link->fastest_bytes_per_second) {
    advice.push_back(sentence("the link from ", link->from.host, " to ", link->to.host, " has ",
                              rate_text(link->bytes_per_second), ", and others have up to ",
                              rate_text(link->fastest_bytes_per_second), ". Check the network of both hosts."));
  }
  const std::string on_codec = advice_on_codec(report, config);
  const std::string on_bytes = on_codec.empty() ? advice_on_network(report, config) : on_codec;
  if (!on_bytes.empty()) advice.push_back(on_bytes);
  if (std::string on_tls = advice_on_encryption(report); !on_tls.empty()) advice.push_back(std::move(on_tls));
  return advice;
}

}  // namespace gossamer
