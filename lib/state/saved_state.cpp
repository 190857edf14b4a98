#include "lib/state/saved_state.hpp"

#include <algorithm>

#include "base/philox.hpp"

namespace gossamer {
namespace {

std::uint64_t hash_of(Bytes bytes, std::uint64_t start) noexcept {
  return fnv1a(reinterpret_cast<const char*>(bytes.data()), bytes.size(), start);
}

}  // namespace

std::uint64_t checksum_of(Bytes bytes) noexcept {
  constexpr std::uint64_t kStart = 0xcbf29ce484222325ULL;
  std::uint64_t hash = kStart;
  std::size_t i = 0;
  for (; i + 8 <= bytes.size(); i += 8) {
    std::uint64_t word = 0;
    std::memcpy(&word, bytes.data() + i, 8);
    hash = (hash ^ word) * 0x100000001b3ULL;
    hash ^= hash >> 29;
  }
  return hash ^ hash_of(bytes.subspan(i), kStart);
}

SavedState::SavedState(Bytes bytes, std::string_view tensor) {
  const auto expect_whole = [&](bool whole) {
    if (!whole) fail(Status::corrupt, "the saved state of '", tensor, "', ", bytes.size(), " bytes, is not whole");
  };
  const std::uint64_t magic =
      bytes.size() < sizeof(Header) + sizeof checksum_ ? 0 : ByteReader(bytes).get<std::uint64_t>();
  if (magic != Header::kMagic && magic != Header::kWithoutOrigin) {
    fail(Status::corrupt, bytes.size(), " bytes are not the saved state of a tensor");
  }
  const Bytes summed = bytes.first(bytes.size() - sizeof checksum_);
  checksum_ = ByteReader(bytes.subspan(summed.size())).get<std::uint64_t>();
  expect_whole(checksum_ == checksum_of(summed));
  ByteReader reader(summed);
  header_ = reader.get<Header>();
  if (magic == Header::kMagic) {
    expect_whole(reader.remaining() >= sizeof(Origin));
    origin_ = reader.get<Origin>();
  }
  const auto take = [&](std::uint64_t floats) {
    expect_whole(floats <= reader.remaining() / sizeof(float));
    return reader.take(floats * sizeof(float));
  };
  residual_ = take(header_.residual_count);
  codec_ = take(header_.codec_count);
  gossip_ = take(header_.gossip_count);
  expect_whole(reader.remaining() == 0);
}

SavedState::SavedState(const Header& header, const Origin& origin, const Snapshot& snapshot)
    : header_(header),
      origin_(origin),
      residual_(snapshot.floats().first(header.residual_count * sizeof(float))),
      codec_(snapshot.floats().subspan(residual_.size(), header.codec_count * sizeof(float))),
      gossip_(snapshot.floats().last(header.gossip_count * sizeof(float))) {}

std::optional<SavedState::Origin> SavedState::origin_for(const StateOwner& owner) const {
  if (!origin_) return infer_origin(header_, owner);
  return header_.owner == fingerprint(owner) ? origin_ : std::nullopt;
}

std::vector<std::byte> SavedState::for_newcomer(Bytes gossip) const {
  const std::size_t gossip_floats = gossip.size() / sizeof(float);
  std::vector<std::byte> bytes(bytes_for(header_.codec_count + gossip_floats));
  Header header = header_;
  header.residual_count = 0;
  header.gossip_count = gossip_floats;
  write(bytes, header, origin_.value(), [&](ByteWriter& writer) {
    writer.put_bytes(codec_);
    writer.put_bytes(gossip);
  });
  return bytes;
}

void SavedState::write(MutableBytes out, const Header& header, const Origin& origin,
                       FunctionRef<void(ByteWriter&)> put_floats) {
  ByteWriter writer(out);
  writer.put(header);
  writer.put(origin);
  put_floats(writer);
  writer.put(checksum_of(writer.written()));
}

std::uint64_t SavedState::fingerprint(const StateOwner& owner) {
  const std::string codec = spec_in_states(owner.codec);
  std::uint64_t hash = fnv1a(owner.name.data(), owner.name.size());
  hash = fnv1a(codec.data(), codec.size() + 1, hash);
  hash = hash_of(std::as_bytes(std::span(&owner.shape.dtype, 1)), hash);
  return hash_of(std::as_bytes(std::span(owner.shape.dims)), hash);
}

std::string spec_in_states(std::string_view codec) {
  const std::size_t colon = std::min(codec.find(':'), codec.size());
  std::string text(codec.substr(0, colon));
  char separator = ':';
  for (std::size_t start = colon + 1; start < codec.size();) {
    const std::size_t end = std::min(codec.find(',', start), codec.size());
    const std::string_view item = codec.substr(start, end - start);
    start = end + 1;
    if (item.starts_with("ef=") || item.starts_with("dense_calls=")) continue;
    text += separator;
    text += item;
    separator = ',';
  }
  return text;
}

}  // namespace gossamer
