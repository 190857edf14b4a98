#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "lib/comparison/comparison.hpp"
#include "tools/gradient_files/gradient_file.hpp"

namespace gossamer::tools {

/// The options of `gossamer codecs`.
struct CodecsOptions {
  std::vector<std::string> codecs;  ///< specs; empty: every codec with its defaults
  std::vector<std::string> inputs;  ///< files, one per rank; empty: normal values
  std::uint64_t at_least = 0;       ///< recorded tensors with fewer elements are left out
  std::uint64_t count = 4U << 20U;  ///< number of normal values
  int ranks = 8;                    ///< of the ring
  std::uint64_t seed = 1;
  bool device = false;  ///< also times the kernels on the GPU
  bool markdown = false;
  bool json = false;
};

/// The tensors on which single payloads are measured, with the same names and dims on every rank.
struct Subjects {
  std::string origin;  ///< describes where the tensors come from
  bool normal = false;
  std::vector<std::vector<Gradient>> ranks;
  std::vector<std::string> notes{};  ///< what the figures leave out

  [[nodiscard]] std::uint64_t count() const noexcept;  ///< elements of all tensors of a rank
};

/// The figures of one codec.
struct CodecRow {
  std::string spec;
  std::string reduction;  ///< how its payloads become a sum
  bool error_feedback = false;
  double payload_bytes = 0;  ///< sent by a rank for all tensors, mean over the ranks
  double ratio = 0;          ///< bytes of the input over payload_bytes
  double error = 0;          ///< |decode(encode(x)) - x| / |x| in L2, over all tensors and ranks
  double encode_rate = 0;    ///< GB of input per second on one core; 0: the codec has nothing to do
  double decode_rate = 0;
  double gpu_encode_rate = 0;  ///< the same on the GPU, all of it; 0: the tensor is copied to the host
  double gpu_decode_rate = 0;
  CodecFigures ring;
  std::vector<std::string> broken;  ///< sentences about errors above the codec's bound
};

/// Reads the files, or makes normal values. Gives all gradients to `ring`, unless that is null.
Subjects load_subjects(const CodecsOptions& options, Comparison* ring = nullptr);
/// The comparison that suits the options.
Comparison::Options ring_options(const CodecsOptions& options);

/// Measures single payloads of one codec, and checks its error against the codec's bound.
CodecRow measure_codec(const std::string& spec, const Subjects& subjects, const CodecsOptions& options);

/// Prints all rows as a table, as Markdown or as JSON.
void print_rows(const CodecsOptions& options, const Subjects& subjects, const std::vector<CodecRow>& rows);

/// `gossamer codecs`. Returns the exit code.
int run_codecs(const CodecsOptions& options);

}  // namespace gossamer::tools
