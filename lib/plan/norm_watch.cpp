#include "lib/plan/norm_watch.hpp"

#include <cmath>

#include "base/host_name.hpp"
#include "base/number.hpp"

namespace gossamer {
namespace {

// A factor of 32 alarms if it lasts. The gradients of ranks with unlike data differ by less.
constexpr int kLead = 5 * kMagnitudesPerOctave;
constexpr int kCallsInLead = 8;
constexpr double kMaxRatioOfDeltas = 1000;
constexpr int kMaxStrikes = 30;  // A momentum of 0.9 that has blown up dies away in far fewer exchanges.

}  // namespace

std::optional<Error> NormWatch::judge(const Magnitudes& all, Op op, std::string_view tensor) {
  if (std::exchange(op_, op) != op) usual_ = 0;
  // If even the smallest values have grown, all ranks have changed together.
  const auto others =
      static_cast<Magnitude>(std::max<int>(usual_ != 0 ? usual_ : all.second, all.second != 0 ? all.smallest : 0));
  if (op == Op::mean_of_changes) {
    if (std::optional<Error> refusal = judge_deltas(all, others, tensor)) return refusal;
  }
  if (others == 0) return std::nullopt;
  const double times = norm_of(all.largest()) / norm_of(others);
  if (measures_all_ && times > *team_.config.max_norm_ratio) {
    if (all.rank_of_largest() == team_.rank) team_.observations->times_larger = times;
    return Error(
        Status::numeric,
        sentence("the input of rank ", all.rank_of_largest(), " to '", tensor, "' is ", general(times, 2),
                 " times as large as that of the other ranks, and max_norm_ratio is ", *team_.config.max_norm_ratio));
  }
  if (all.largest() >= others + kBlowUp) {
    if (all.rank_of_largest() == team_.rank) warn(times, tensor, "");
  } else if (all.second != 0) {
    usual_ = static_cast<Magnitude>(std::max<int>(all.second, usual_ - 1));
    watch_own_lead(all, tensor);
  }
  return std::nullopt;
}

/// One rank may do all the learning while the others hardly move. So by default a delta has blown up only if it also
/// dwarfs the earlier deltas of all ranks, and exceeds every weight of the model.
std::optional<Error> NormWatch::judge_deltas(const Magnitudes& all, Magnitude others, std::string_view tensor) {
  const std::optional<double>& written = team_.config.max_norm_ratio;
  const Magnitude usual = written ? others : std::max(others, usual_largest_);
  const double times = usual == 0 ? 0 : norm_of(all.largest()) / norm_of(usual);
  const auto wrecks_model = [&] {
    const Magnitude model = of_model_();
    return model != 0 && all.largest() > model;
  };
  if (times <= written.value_or(kMaxRatioOfDeltas) || !(written || wrecks_model())) {
    usual_largest_ = static_cast<Magnitude>(std::max<int>(all.largest(), usual_largest_ - 1));
    if (2 * drops_ > team_.size) usual_ = usual_largest_ = last_dropped_;  // Most ranks cannot be the exception.
    strikes_ = std::exchange(drops_, 0) > 0 ? strikes_ + 2 : std::max(strikes_ - 1, 0);
    return std::nullopt;
  }
  const int rank = all.rank_of_largest();
  if (rank == team_.rank) team_.observations->times_larger = times;
  const std::string text =
      sentence("rank ", rank, " has moved '", tensor, "' ", general(times, 2), " times as far as the other ranks");
  if (strikes_ >= kMaxStrikes) {
    strikes_ = 0;
    return Error(Status::numeric,
                 text + ", and leaving it out has not healed it. Check its data, or raise max_norm_ratio=");
  }
  blown_up_ = rank;
  last_dropped_ = all.largest();
  ++drops_;
  return Error(Status::numeric, text);
}

/// A rank may well lead on one tensor, such as an expert that only its data use. So it must lead on most tensors.
void NormWatch::watch_own_lead(const Magnitudes& all, std::string_view tensor) {
  const int excess = all.largest() - all.second;
  int& of_all_tensors = team_.observations->lead;
  if (all.largest() == all.smallest && lead_ == 0) return;  // Counters and flags say nothing.
  if (all.rank_of_largest() != team_.rank || excess < kLead) {
    of_all_tensors = std::max(of_all_tensors - 1, 0);
    if (lead_ > 0) excess_ -= excess_ / lead_--;
    return;
  }
  if (team_.observations->times_larger != 0) return;
  ++of_all_tensors;
  if (lead_ < kCallsInLead) ++lead_, excess_ += excess;
  if (lead_ < kCallsInLead || of_all_tensors < kCallsInLead) return;
  warn(std::exp2(static_cast<double>(excess_) / lead_ / kMagnitudesPerOctave), tensor, ", call after call");
}

void NormWatch::warn(double times, std::string_view tensor, std::string_view since) const {
  if (team_.observations->times_larger.exchange(times) != 0) return;
  team_.log.warn("the values of rank ", team_.rank, " on ", host_name(), " in '", tensor, "' are about ",
                 times < 1e4 ? fixed(times, 0) : general(times, 1), " times as large as those of the other ranks",
                 since, ". They decide the mean. Check this rank's data; max_norm_ratio= refuses such calls");
}

}  // namespace gossamer
