#pragma once

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <string>
#include <vector>

#include "compress/codec.hpp"
#include "tests/support/library_cases.hpp"

/// What the tests of gossip have in common: models that differ at the start, and measures of how far they are apart.
namespace gossamer::test::gossip {

inline constexpr std::uint64_t kSeed = 909;
inline constexpr std::size_t kRows = 24;
inline constexpr std::size_t kColumns = 20;
inline constexpr std::size_t kCount = kRows * kColumns;

using Models = std::vector<std::vector<float>>;

/// A rank's model before the first round: a part that all ranks have in common, and one of its own.
inline std::vector<float> start_of(int rank) {
  std::vector<float> model = normal_values(kSeed, -1, 0, kCount);
  const std::vector<float> own = normal_values(kSeed, rank, 1, kCount);
  for (std::size_t i = 0; i < kCount; ++i) model[i] += own[i];
  return model;
}

inline std::vector<double> mean_of(const Models& models) {
  std::vector<double> mean(models.front().size());
  for (const std::vector<float>& model : models) {
    for (std::size_t i = 0; i < mean.size(); ++i) mean[i] += static_cast<double>(model[i]);
  }
  for (double& value : mean) value /= static_cast<double>(models.size());
  return mean;
}

/// The models' distance from `centre`, root mean square over ranks and elements.
inline double distance(const Models& models, const std::vector<double>& centre) {
  double squares = 0;
  for (const std::vector<float>& model : models) {
    for (std::size_t i = 0; i < model.size(); ++i) {
      squares += (static_cast<double>(model[i]) - centre[i]) * (static_cast<double>(model[i]) - centre[i]);
    }
  }
  return std::sqrt(squares / static_cast<double>(models.size() * centre.size()));
}

/// How far the mean of `models` is from `mean`, root mean square over elements.
inline double shift_of_mean(const Models& models, const std::vector<double>& mean) {
  const std::vector<double> now = mean_of(models);
  return distance(Models{std::vector<float>(now.begin(), now.end())}, mean);
}

/// The spec of a codec with options by which it loses so little that a few hundred rounds are enough.
inline std::string mild(std::string_view codec) {
  if (codec == "powersgd" || codec == "lowrank" || codec == "gradzip") return std::string(codec) + ":rank=4";
  if (codec == "sketch") return "sketch:k=48";
  if (codec == "threshold") return "threshold:v=0.05";
  if (codec == "strom") return "strom:tau=0.1";
  if (codec == "gradiveq") return "gradiveq:slice=20,dims=8,refresh=10";
  if (codec == "atomo") return "atomo:budget=0.3";
  const CodecEntry& entry = *std::ranges::find(codecs(), codec, &CodecEntry::name);
  const bool sparse = std::ranges::any_of(entry.keys, [](const Key& key) { return key.name == "ratio"; });
  return sparse ? std::string(codec) + ":ratio=0.1" : std::string(codec);
}

struct Setting {
  std::string mixing;
  std::string codec = "identity";
  std::string topology = "ring";
  std::string more = {};
};

/// Every method that makes rounds between neighbours, with a codec that suits it.
inline std::vector<Setting> every_method() {
  return {{"average"},
          {"push-sum"},
          {"choco", "topk:ratio=0.2"},
          {"choco-push-sum", "topk:ratio=0.2"},
          {"choco"},
          {"moniqua:theta=12,bits=12"},
          {"powergossip:rank=8,iterations=2"},
          {"dcd", "int8"},
          {"deepsqueeze", "int8"},
          {"ecd", "qsgd:bits=8"}};
}

/// The ranks' models after `rounds` calls of goss_mix, from start_of() on.
inline Models mixed(const Setting& setting, int ranks, int rounds) {
  Models models(static_cast<std::size_t>(ranks));
  ThreadGroup group(ranks);
  run_ranks(ranks, [&](int rank) {
    const CommHandle comm =
        make_comm(group, rank,
                  "transport=inproc min_compress=0 topology=" + setting.topology + " mixing=" + setting.mixing + " " +
                      setting.more +
                      ((setting.topology + setting.more).find("weights=") == std::string::npos ? " weights=auto" : ""));
    const TensorHandle tensor = make_tensor(comm.get(), "w", {kRows, kColumns}, setting.codec);
    std::vector<float> model = start_of(rank);
    for (int round = 0; round < rounds; ++round) ok(goss_mix(tensor.get(), model.data()), setting.mixing);
    models[static_cast<std::size_t>(rank)] = std::move(model);
  });
  return models;
}

inline Models starts(int ranks) {
  Models models;
  for (int rank = 0; rank < ranks; ++rank) models.push_back(start_of(rank));
  return models;
}

/// How far the mean over the ranks may move, root mean square over elements.
///
/// With dcd and ecd nothing takes back the codec's errors e, which are 4.5/254 at most for 8 bits and values up to 4.5.
/// The errors of dcd vanish as the ranks come to agree. With ecd the error δ of a replica follows
/// δ <- (1 − 2/t) δ + (2/t) e in round t, and models add up the δ of all rounds: after T rounds the error e of round s
/// counts 2 (1 − s/T) times, and the errors of all rounds together √(4T/3) times; T is 60 here. The other methods only
/// round, by 2^-24 of such values in each of some operations a round, over some hundred rounds.
inline double drift(const std::string& mixing) {
  if (mixing == "ecd") return std::sqrt(4 * 60.0 / 3) * 4.5 / 254;
  return mixing == "dcd" ? 4.5 / 254 : 5e-4;
}

inline std::string described(const Setting& setting, int ranks) {
  return sentence("seed ", kSeed, ", mixing=", setting.mixing, ", codec ", setting.codec, ", ", setting.topology, ", ",
                  ranks, " ranks");
}

}  // namespace gossamer::test::gossip
