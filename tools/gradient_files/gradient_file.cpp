#include "tools/gradient_files/gradient_file.hpp"

#include <algorithm>
#include <array>

#include "base/error.hpp"
#include "tools/gradient_files/formats.hpp"

namespace gossamer::tools {
namespace {

[[noreturn]] void refuse_other_format(std::string_view text) {
  constexpr std::array<std::pair<std::string_view, std::string_view>, 6> kKnown = {{
      {"\x80", "is a pickle, as of an old torch.save or of pickle.dump"},
      {"\x1f\x8b", "is compressed by gzip, so unpack it first"},
      {"\x89HDF", "is a file of HDF5"},
      {"version https://git-lfs", "is only a pointer of Git LFS, so run git lfs pull"},
      {"{", "is JSON, such as the index of a model in several files"},
      {"", "is no recording of gradients, and has an unknown format"},
  }};
  const auto starts = [&](const auto& known) { return text.starts_with(known.first); };
  fail(Status::argument, text.empty() ? "is empty" : std::ranges::find_if(kKnown, starts)->second,
       ". Save gradients by numpy.save, numpy.savez or safetensors");
}

/// Names the format in the errors about damage.
template <typename Read>
void read_as(std::string_view format, const Read& read) {
  try {
    read();
  } catch (const Error& error) {
    if (error.status() != Status::corrupt) throw;
    fail(Status::argument, "is no ", format, ": ", error.what());
  }
}

}  // namespace

GradientFile parse_gradient_file(Bytes contents, MemoryCheck expect_memory) {
  const std::string_view text = as_text(contents);
  GradientFile file;
  if (text.starts_with("GOSSGRAD")) {
    read_as("recording of gradients", [&] { read_recording(contents, file); });
  } else if (text.starts_with("\x93NUMPY")) {
    read_as("whole .npy file", [&] { read_npy("array", contents, file); });
  } else if (text.size() > 8 && text[8] == '{' && text[7] == '\0') {
    read_as("whole safetensors file", [&] { read_safetensors(contents, file); });
  } else if (text.starts_with("PK")) {  // The length of a header of safetensors may begin with these bytes, too.
    read_as("whole .npz file", [&] { read_npz(contents, expect_memory, file); });
  } else {
    refuse_other_format(text);
  }
  if (!file.gradients.empty()) return file;
  fail(Status::argument, "has no array of floats", file.left_out.empty() ? "" : ": " + file.left_out.front());
}

}  // namespace gossamer::tools
