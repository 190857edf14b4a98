// The files of numpy.savez and numpy.savez_compressed: ZIP archives of .npy files.
#include <boost/beast/zlib/inflate_stream.hpp>
#include <boost/crc.hpp>

#include "base/error.hpp"
#include "tools/gradient_files/formats.hpp"

namespace gossamer::tools {
namespace {

/// An entry of the archive's directory.
struct Member {
  std::string name;
  std::uint16_t method = 0;
  std::uint32_t crc = 0;
  std::uint64_t packed_bytes = 0;
  std::uint64_t bytes = 0;
  std::uint64_t offset = 0;
};

/// Returns a reader of the record at this offset, after the record's signature.
ByteReader record_at(Bytes archive, std::uint64_t offset, std::string_view signature) {
  ByteReader reader(archive);
  reader.take(offset);
  if (as_text(reader.take(signature.size())) != signature) fail(Status::corrupt, "its directory is damaged");
  return reader;
}

/// A field of 32 bits that is full stands for a number of 64 bits in the entry's extension for ZIP64.
void widen(Bytes extensions, Member& member) {
  for (ByteReader reader(extensions); reader.remaining() > 0;) {
    const auto kind = reader.get<std::uint16_t>();
    ByteReader wide(reader.take(reader.get<std::uint16_t>()));
    for (std::uint64_t* const field : {&member.bytes, &member.packed_bytes, &member.offset}) {
      if (kind == 1 && *field == UINT32_MAX) *field = wide.get<std::uint64_t>();
    }
  }
}

Member next_member(ByteReader& reader) {
  if (as_text(reader.take(8)).substr(0, 4) != "PK\1\2") fail(Status::corrupt, "its directory is damaged");
  if ((reader.get<std::uint16_t>() & 1U) != 0) fail(Status::argument, "is encrypted");
  Member member;
  member.method = reader.get<std::uint16_t>();
  reader.take(4);
  member.crc = reader.get<std::uint32_t>();
  member.packed_bytes = reader.get<std::uint32_t>();
  member.bytes = reader.get<std::uint32_t>();
  const auto [name, extensions, comment] = reader.get<std::array<std::uint16_t, 3>>();
  reader.take(8);
  member.offset = reader.get<std::uint32_t>();
  member.name = as_text(reader.take(name));
  widen(reader.take(extensions), member);
  reader.take(comment);
  return member;
}

std::vector<Member> members_of(Bytes archive) {
  constexpr std::size_t kLocatorBytes = 20;
  const std::size_t end = as_text(archive).rfind("PK\5\6", archive.size() - std::min<std::size_t>(archive.size(), 22));
  if (end == std::string_view::npos) fail(Status::corrupt, "it ends before its directory");
  ByteReader reader = record_at(archive, end, "PK\5\6");
  reader.take(6);
  std::uint64_t count = reader.get<std::uint16_t>();
  reader.take(4);
  std::uint64_t start = reader.get<std::uint32_t>();
  if (end >= kLocatorBytes && as_text(archive).substr(end - kLocatorBytes).starts_with("PK\6\7")) {
    reader = record_at(archive, ByteReader(archive.subspan(end - 12)).get<std::uint64_t>(), "PK\6\6");
    reader.take(28);
    count = reader.get<std::uint64_t>();
    reader.take(8);
    start = reader.get<std::uint64_t>();
  }
  reader = record_at(archive, start, "");
  std::vector<Member> members;
  while (members.size() < count) members.push_back(next_member(reader));
  return members;
}

/// `packed` may go on beyond the member, since the decoder looks some bits ahead.
bool inflate(Bytes packed, std::vector<std::byte>& out) {
  namespace zlib = boost::beast::zlib;
  zlib::z_params streams;
  streams.next_in = packed.data();
  streams.avail_in = packed.size();
  streams.next_out = out.data();
  streams.avail_out = out.size();
  boost::beast::error_code error;
  zlib::inflate_stream().write(streams, zlib::Flush::sync, error);
  return streams.avail_out == 0;
}

std::vector<std::byte> unpacked(Bytes archive, const Member& member) {
  constexpr std::uint16_t kStored = 0;
  constexpr std::uint16_t kDeflated = 8;
  if (member.method != kStored && member.method != kDeflated) {
    fail(Status::argument, "is compressed in a way that NumPy does not write: save it by numpy.savez_compressed");
  }
  ByteReader reader = record_at(archive, member.offset, "PK\3\4");
  reader.take(22);
  const auto [name, extensions] = reader.get<std::array<std::uint16_t, 2>>();
  reader.take(std::size_t{name} + extensions);
  std::vector<std::byte> bytes(member.bytes);
  if (member.method == kStored) std::ranges::copy(reader.take(bytes.size()), bytes.begin());
  const bool is_whole = member.method == kStored || inflate(reader.take(reader.remaining()), bytes);
  boost::crc_32_type crc;
  crc.process_bytes(bytes.data(), bytes.size());
  if (!is_whole || crc.checksum() != member.crc) fail(Status::corrupt, "'", member.name, "' is damaged");
  return bytes;
}

}  // namespace

void read_npz(Bytes contents, MemoryCheck expect_memory, GradientFile& file) {
  constexpr double kBestDeflation = 1032;
  const std::vector<Member> members = members_of(contents);
  double bytes = 0;
  for (const Member& member : members) {
    if (member.name.ends_with("data.pkl")) {
      fail(Status::argument, "is a file of torch.save. Save gradients by safetensors.torch.save_file, or numpy.savez");
    }
    bytes += static_cast<double>(member.bytes);
  }
  if (bytes > kBestDeflation * static_cast<double>(contents.size())) fail(Status::corrupt, "its sizes are damaged");
  expect_memory(static_cast<double>(contents.size()) + 3 * bytes);
  for (const Member& member : members) {
    if (member.name.ends_with(".npy") && !member.name.starts_with("__MACOSX/")) {
      read_npy(member.name.substr(0, member.name.size() - 4), unpacked(contents, member), file);
    } else {
      file.left_out.push_back(sentence("'", member.name, "' is no .npy file"));
    }
  }
}

}  // namespace gossamer::tools
