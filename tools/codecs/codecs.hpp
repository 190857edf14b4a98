#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "tools/gradient_files/gradient_file.hpp"

namespace gossamer::tools {

/// The options of `gossamer codecs`.
struct CodecsOptions {
  std::vector<std::string> codecs;  ///< specs; empty: every codec with its defaults
  std::vector<std::string> inputs;  ///< files, one per rank; empty: normal values
  std::uint64_t at_least = 0;       ///< recorded tensors with fewer elements are left out
  std::uint64_t count = 4U << 20U;  ///< number of normal values
  int ranks = 8;                    ///< of the ring for which traffic is predicted
  std::uint64_t seed = 1;
  bool device = false;  ///< also times the kernels on the GPU
  bool markdown = false;
  bool json = false;
};

/// The tensors that the codecs are measured on, with the same names and dims on every rank.
struct Subjects {
  std::string origin;  ///< describes where the tensors come from
  bool normal = false;
  std::vector<std::vector<Gradient>> ranks;

  [[nodiscard]] std::uint64_t count() const noexcept;  ///< elements of all tensors of a rank
};

/// The figures of one codec.
struct CodecRow {
  std::string spec;
  std::string reduction;  ///< how its payloads become a sum
  bool error_feedback = false;
  double payload_bytes = 0;  ///< sent by a rank for all tensors, mean over the ranks
  double ratio = 0;          ///< bytes of the input over payload_bytes
  double ring_ratio = 0;     ///< bytes of a dense ring over those predicted for this codec; 0 for one rank
  double error = 0;          ///< |decode(encode(x)) - x| / |x| in L2, over all tensors and ranks
  double encode_rate = 0;    ///< GB of input per second on one core; 0: the codec has nothing to do
  double decode_rate = 0;
  double gpu_encode_rate = 0;  ///< the same on the GPU, all of it; 0: the tensor is copied to the host
  double gpu_decode_rate = 0;
  std::vector<std::string> broken;  ///< sentences about errors above the codec's bound
};

/// One matrix of options.count normal values, of one rank.
Subjects normal_values(const CodecsOptions& options);

/// Measures one codec, and checks its error against the codec's bound.
CodecRow measure_codec(const std::string& spec, const Subjects& subjects, const CodecsOptions& options);

/// Prints all rows as a table, as Markdown or as JSON.
void print_rows(const CodecsOptions& options, const Subjects& subjects, const std::vector<CodecRow>& rows);

/// `gossamer codecs`. Returns the exit code.
int run_codecs(const CodecsOptions& options);

}  // namespace gossamer::tools
