#pragma once

#include <array>
#include <cstdint>
#include <cstring>
#include <exception>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "base/error.hpp"
#include "base/function_ref.hpp"
#include "lib/bootstrap/bootstrap.hpp"

/// The steps in which ranks make a communicator.
namespace gossamer {

/// Another rank has failed, and this one has not.
class OthersError : public Error {
 public:
  using Error::Error;
};

/// What a rank tells the others of a step: status 0, or its failure.
struct StepReport {
  std::int32_t status = 0;
  std::array<char, 480> sentence{};

  static StepReport of(const Error& error) {
    StepReport report;
    report.status = static_cast<std::int32_t>(error.status());
    std::string_view(error.what())
        .substr(0, report.sentence.size() - 1)
        .copy(report.sentence.data(), report.sentence.size() - 1);
    return report;
  }
};

/// The rank whose failure rank `own` throws, or nothing if no rank has failed: `own` if it has failed itself, else the
/// lowest that has. Timeouts count only where there is no other failure, of which they mostly are the consequence.
std::optional<std::size_t> cause_of(const std::vector<StepReport>& reports, std::size_t own);

/// A step that succeeds on all ranks or on none. On each rank work(message) does the step and fills the rank's message.
/// Returns the messages of all ranks in rank order. If `work` throws an Error on any rank, all ranks throw: that rank
/// its own error, the others one that names the rank. Collective and blocking.
template <typename Message, typename Work>
std::vector<Message> all_or_none(Bootstrap& bootstrap, Work&& work) {
  struct Envelope {
    StepReport report;
    Message message;
  };
  Envelope mine{};
  std::exception_ptr own_error;
  try {
    work(mine.message);
  } catch (const Error& error) {
    mine.report = StepReport::of(error);
    own_error = std::current_exception();
  }
  const std::vector<std::byte> all = bootstrap.allgather(std::as_bytes(std::span(&mine, 1)));
  std::vector<Message> messages;
  std::vector<StepReport> reports;
  for (std::size_t rank = 0; rank * sizeof(Envelope) < all.size(); ++rank) {
    Envelope theirs;
    std::memcpy(&theirs, all.data() + rank * sizeof(Envelope), sizeof(Envelope));
    reports.push_back(theirs.report);
    messages.push_back(theirs.message);
  }
  const auto own = static_cast<std::size_t>(bootstrap.rank());
  if (const std::optional<std::size_t> rank = cause_of(reports, own)) {
    if (*rank == own) std::rethrow_exception(own_error);
    const StepReport& cause = reports[*rank];
    throw OthersError(static_cast<Status>(cause.status), sentence("rank ", *rank, ": ", cause.sentence.data()));
  }
  return messages;
}

/// The same for a step without messages: `work` has no parameter.
template <typename Work>
void all_or_none(Bootstrap& bootstrap, Work&& work) {
  struct Nothing {};
  all_or_none<Nothing>(bootstrap, [&](Nothing&) { work(); });
}

/// All-gathers blobs that may differ in size; returns them in rank order. Collective and blocking.
std::vector<std::vector<std::byte>> gather_blobs(Bootstrap& bootstrap, Bytes mine);
/// The same for the blobs that `make` returns. If it throws an Error on any rank, all ranks throw as all_or_none()
/// does.
std::vector<std::vector<std::byte>> gather_blobs(Bootstrap& bootstrap, FunctionRef<std::vector<std::byte>()> make);

}  // namespace gossamer
