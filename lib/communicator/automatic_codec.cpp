// codec=auto: what it goes by is measured when the communicator is made, and the codec chosen when a tensor is
// registered. Also how a tensor whose codec the library has chosen takes the state of another choice.
#include <algorithm>

#include "lib/bootstrap/all_or_none.hpp"
#include "lib/communicator/communicator.hpp"
#include "lib/team/codec_work.hpp"

namespace gossamer {

/// All ranks measure at once, since they share memory and cores. The slowest rank's work counts: the others wait for
/// it.
void Communicator::measure_codecs(Bootstrap& bootstrap, const Links& links) {
  CodecCosts costs = costs_of_links(*topology_, links);
  double sharing = 1;  // ranks that sum uncompressed first, and then share the work of the codec
  if (summed_by() == SummedBy::nccl) sharing = static_cast<double>(dimensions_.front().size);
  if (host_ && host_->group().hosts > 1) {
    const HostGroup& host = host_->group();
    const std::vector<int> leaders = host.leaders();
    costs = costs_of_links(sum_graph_of_hosts(*topology_, leaders, links), links.among(leaders));
    sharing = static_cast<double>(host.sharing);
  }
  if (shortcuts_.most_payload_bytes() > 0) {
    const std::vector<RankDimension>& usual = host_ ? host_->group().between : dimensions_;
    costs.shortcut_bytes = sharing * static_cast<double>(shortcuts_.most_payload_bytes());
    costs.shortcut_latency_seconds = costs.latency_seconds *
                                     static_cast<double>(steps_of(shortcuts_.for_sum(usual, 0))) /
                                     static_cast<double>(steps_of(usual));
  }
  const double ranks_per_core = std::max(1.0, static_cast<double>(ranks_on_cores_) / static_cast<double>(cores_.count));
  using Work = decltype(costs.work_seconds);
  for (const Work& theirs : all_or_none<Work>(bootstrap, [&](Work& mine) {
         for (std::size_t i = 0; i < mine.size(); ++i) {
           mine[i] = work_per_element(kCandidates[i].codec) * ranks_per_core / sharing;
         }
       })) {
    std::ranges::transform(costs.work_seconds, theirs, costs.work_seconds.begin(),
                           [](double a, double b) { return std::max(a, b); });
  }
  codec_costs_ = costs;
}

/// The codec for a tensor whose codec is given as `spec`; empty: as in the configuration. If the choice is left to the
/// library, `reason` gets the reason, unless null.
std::string_view Communicator::choose_codec(std::string_view spec, const Shape& shape, std::string* reason) const {
  if (spec.empty()) spec = config_.codec;
  if (!is_automatic(spec)) return spec;
  if (!codec_costs_) {
    fail(Status::argument, "codec auto goes by what is measured when the communicator is made, and only with ",
         "codec=auto in its configuration; tensors may still name other codecs");
  }
  if (shape.count() < config_.min_compress) {
    if (reason != nullptr) *reason = sentence("fewer than min_compress=", config_.min_compress, " elements");
    return kCandidates.front().codec;
  }
  const PredictedSeconds seconds = predicted_seconds(*codec_costs_, shape.dtype, shape.count());
  if (reason != nullptr) *reason = explain_choice(seconds);
  return kCandidates[best_candidate(seconds)].codec;
}

}  // namespace gossamer
