#include "lib/bootstrap/all_or_none.hpp"

#include <algorithm>
#include <exception>
#include <optional>

namespace gossamer {
namespace {

constexpr int kMostLavishRanks = 64;
constexpr std::size_t kLavishBytes = 1024;  // Few ranks send so many bytes of a blob in the first round trip.
constexpr std::size_t kLongestReason = 479;
constexpr std::size_t kLongestBlob = (std::size_t{1} << 27) - 1;

/// How a step has ended on a rank. The blob of a rank that has failed is the sentence of its error.
struct StepHead {
  std::uint32_t status : 5 = 0;
  std::uint32_t bytes : 27 = 0;
};

struct StepReports {
  std::vector<StepHead> heads;
  std::vector<Blob> blobs;
};

/// The first round trip carries `room` bytes of each blob. A second round trip carries the rest, if there is any.
StepReports gather_reports(Bootstrap& bootstrap, StepHead head, Blob mine, std::size_t room) {
  mine.resize(std::max(mine.size(), room));
  Blob first;
  append(first, head);
  append_bytes(first, Bytes(mine).first(room));
  const Blob starts = bootstrap.allgather(first);
  StepReports all;
  std::size_t longest = room;
  for (ByteReader reader(starts); reader.remaining() > 0;) {
    const std::size_t bytes = all.heads.emplace_back(reader.get<StepHead>()).bytes;
    append_bytes(all.blobs.emplace_back(), reader.take(room).first(std::min(room, bytes)));
    longest = std::max(longest, bytes);
  }
  if (longest == room) return all;
  mine.resize(longest);
  const Blob rests = bootstrap.allgather(Bytes(mine).subspan(room));
  ByteReader reader(rests);
  for (std::size_t rank = 0; rank < all.blobs.size(); ++rank) {
    append_bytes(all.blobs[rank], reader.take(longest - room).first(all.heads[rank].bytes - all.blobs[rank].size()));
  }
  return all;
}

/// The rank whose failure rank `own` throws, or nothing if no rank has failed: `own` if it has failed itself, else the
/// lowest that has. Timeouts count only where there is no other failure, of which they mostly are the consequence.
std::optional<std::size_t> cause_of(const std::vector<StepHead>& heads, std::size_t own) {
  for (const bool late : {false, true}) {
    const auto fits = [&](const StepHead& head) {
      return head.status != 0 && (static_cast<Status>(head.status) == Status::timeout) == late;
    };
    if (fits(heads[own])) return own;
    const auto first = std::find_if(heads.begin(), heads.end(), fits);
    if (first != heads.end()) return static_cast<std::size_t>(first - heads.begin());
  }
  return std::nullopt;
}

}  // namespace

bool has_many_ranks(const Bootstrap& bootstrap) noexcept {
  return bootstrap.size() > kMostLavishRanks;
}

std::vector<Blob> gather_blobs(Bootstrap& bootstrap, FunctionRef<Blob()> make, std::size_t usual_bytes) {
  StepHead head;
  Blob mine;
  std::exception_ptr own_error;
  try {
    mine = make();
    if (mine.size() > kLongestBlob) fail(Status::unsupported, "a rank has ", mine.size(), " bytes to tell the others");
  } catch (...) {
    const Error error = current_error();
    own_error = std::current_exception();
    head.status = static_cast<std::uint32_t>(error.status());
    mine.clear();
    append_text(mine, std::string_view(error.what()).substr(0, kLongestReason));
  }
  head.bytes = static_cast<std::uint32_t>(mine.size());
  const std::size_t room = has_many_ranks(bootstrap) ? usual_bytes : std::max(usual_bytes, kLavishBytes);
  StepReports all = gather_reports(bootstrap, head, std::move(mine), room);
  const auto own = static_cast<std::size_t>(bootstrap.rank());
  const std::optional<std::size_t> rank = cause_of(all.heads, own);
  if (!rank) return std::move(all.blobs);
  if (*rank == own) std::rethrow_exception(own_error);
  ByteReader reason(all.blobs[*rank]);
  throw OthersError(static_cast<Status>(all.heads[*rank].status), sentence("rank ", *rank, ": ", take_text(reason)));
}

std::vector<Blob> gather_blobs(Bootstrap& bootstrap, Bytes mine) {
  return gather_blobs(bootstrap, [&] { return Blob(mine.begin(), mine.end()); });
}

void all_or_none(Bootstrap& bootstrap, FunctionRef<void()> work) {
  gather_blobs(bootstrap, [&] {
    work();
    return Blob();
  });
}

}  // namespace gossamer
