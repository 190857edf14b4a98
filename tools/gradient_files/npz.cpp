// The files of numpy.savez and numpy.savez_compressed: ZIP archives of .npy files.
#include <zip.h>

#include <memory>

#include "base/error.hpp"
#include "tools/gradient_files/formats.hpp"

namespace gossamer::tools {
namespace {

using Archive = std::unique_ptr<zip_t, decltype(&zip_discard)>;

Archive open_archive(Bytes contents) {
  zip_source_t* const source = zip_source_buffer_create(contents.data(), contents.size(), 0, nullptr);
  if (source == nullptr) throw std::bad_alloc();
  Archive archive(zip_open_from_source(source, ZIP_RDONLY, nullptr), zip_discard);
  if (archive) return archive;
  zip_source_free(source);
  fail(Status::corrupt, "its directory is missing or damaged");
}

std::vector<std::byte> unpacked(zip_t* archive, const zip_stat_t& member) {
  const std::unique_ptr<zip_file_t, decltype(&zip_fclose)> file(zip_fopen_index(archive, member.index, 0), zip_fclose);
  if (!file) fail(Status::argument, "has '", member.name, "', which cannot be unpacked: ", zip_strerror(archive));
  std::vector<std::byte> bytes(member.size);
  char beyond = 0;  // The read that meets the end compares the checksum.
  if (zip_fread(file.get(), bytes.data(), bytes.size()) != std::ssize(bytes) ||
      zip_fread(file.get(), &beyond, 1) != 0) {
    fail(Status::corrupt, "'", member.name, "' is damaged");
  }
  return bytes;
}

}  // namespace

void read_npz(Bytes contents, MemoryCheck expect_memory, GradientFile& file) {
  constexpr double kBestDeflation = 1032;
  const Archive archive = open_archive(contents);
  std::vector<zip_stat_t> members(static_cast<std::size_t>(zip_get_num_entries(archive.get(), 0)));
  double bytes = 0;
  for (std::size_t i = 0; i < members.size(); ++i) {
    if (zip_stat_index(archive.get(), i, 0, &members[i]) != 0) fail(Status::corrupt, zip_strerror(archive.get()));
    if (std::string_view(members[i].name).ends_with("data.pkl")) {
      fail(Status::argument, "is a file of torch.save. Save gradients by safetensors.torch.save_file, or numpy.savez");
    }
    bytes += static_cast<double>(members[i].size);
  }
  if (bytes > kBestDeflation * static_cast<double>(contents.size())) fail(Status::corrupt, "its sizes are damaged");
  expect_memory(static_cast<double>(contents.size()) + 3 * bytes);
  for (const zip_stat_t& member : members) {
    const std::string name = member.name;
    if (name.ends_with(".npy") && !name.starts_with("__MACOSX/")) {
      read_npy(name.substr(0, name.size() - 4), unpacked(archive.get(), member), file);
    } else {
      file.left_out.push_back(sentence("'", name, "' is no .npy file"));
    }
  }
}

}  // namespace gossamer::tools
