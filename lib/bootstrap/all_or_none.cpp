#include "lib/bootstrap/all_or_none.hpp"

#include <algorithm>

namespace gossamer {

std::optional<std::size_t> cause_of(const std::vector<StepReport>& reports, std::size_t own) {
  constexpr auto timeout = static_cast<std::int32_t>(Status::timeout);
  for (const bool late : {false, true}) {
    const auto fits = [&](const StepReport& report) {
      return report.status != 0 && (report.status == timeout) == late;
    };
    if (fits(reports[own])) return own;
    const auto first = std::find_if(reports.begin(), reports.end(), fits);
    if (first != reports.end()) return static_cast<std::size_t>(first - reports.begin());
  }
  return std::nullopt;
}

std::vector<std::vector<std::byte>> gather_blobs(Bootstrap& bootstrap, Bytes mine) {
  return gather_blobs(bootstrap, [&] { return std::vector<std::byte>(mine.begin(), mine.end()); });
}

std::vector<std::vector<std::byte>> gather_blobs(Bootstrap& bootstrap, FunctionRef<std::vector<std::byte>()> make) {
  // A second round trip only for what does not fit into the first one.
  struct Start {
    std::uint64_t size = 0;
    std::array<std::byte, 1024> bytes{};
  };
  std::vector<std::byte> rest;
  const std::vector<Start> starts = all_or_none<Start>(bootstrap, [&](Start& mine) {
    const std::vector<std::byte> whole = make();
    mine.size = whole.size();
    const auto middle = whole.begin() + static_cast<std::ptrdiff_t>(std::min(whole.size(), mine.bytes.size()));
    std::copy(whole.begin(), middle, mine.bytes.begin());
    rest.assign(middle, whole.end());
  });
  const std::uint64_t longest = std::ranges::max_element(starts, {}, &Start::size)->size;
  const std::size_t stride = longest - std::min<std::size_t>(longest, sizeof Start::bytes);
  rest.resize(stride);
  const std::vector<std::byte> rests = stride > 0 ? bootstrap.allgather(rest) : std::vector<std::byte>();
  std::vector<std::vector<std::byte>> blobs;
  for (std::size_t rank = 0; rank < starts.size(); ++rank) {
    const Start& start = starts[rank];
    const std::size_t first = std::min<std::size_t>(start.size, start.bytes.size());
    std::vector<std::byte>& blob = blobs.emplace_back(start.bytes.begin(), start.bytes.begin() + first);
    const Bytes more = Bytes(rests).subspan(rank * stride, start.size - first);
    blob.insert(blob.end(), more.begin(), more.end());
  }
  return blobs;
}

}  // namespace gossamer
