#include "lib/api/own_codec.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstring>
#include <utility>

#include "base/error.hpp"
#include "base/number.hpp"
#include "compress/kernels/kernels.hpp"

namespace gossamer {
namespace {

/// Tells a residual that feeds on itself from a residual that only follows growing gradients. A residual can feed on
/// itself only if the codec's error is larger than the codec's input.
class ResidualWatch {
 public:
  void add(double input_squares, double error_squares) noexcept {
    input_squares_ += input_squares;
    error_squares_ += error_squares;
  }

  /// Ends the last call. Returns by which factor the residual has grown by feeding on itself, or 0.
  double begin_call(const StepContext& context) noexcept {
    const bool amplifies = error_squares_ > kAboveRounding * std::exchange(input_squares_, 0);
    const double residual =
        std::sqrt(std::exchange(error_squares_, 0)) / static_cast<double>(std::exchange(scale_, context.input_scale));
    const bool has_grown = last_ > 0 && residual > last_;
    rises_ = has_grown ? rises_ + 1 : 0;
    if (!has_grown) start_ = residual;
    last_ = residual;
    return amplifies && rises_ >= kRises ? residual / start_ : 0;
  }

 private:
  static constexpr int kRises = 4;
  static constexpr double kAboveRounding = 1.001;

  double input_squares_ = 0;  // The encoder has got these values in this call.
  double error_squares_ = 0;
  float scale_ = 1;
  double last_ = 0;
  double start_ = 0;  // The residual has grown in each of the `rises_` calls since it had this norm.
  int rises_ = 0;
};

std::string advice_on_residual(std::string_view codec) {
  return sentence(": error feedback needs a codec whose error is well below its input. Take more bits, or ", codec,
                  ":ef=off");
}

/// The words go into several hashes in turn, so that no multiplication waits for the one before.
std::uint32_t checksum(std::span<const float> values) noexcept {
  const auto mixed = [](std::uint64_t hash, std::uint64_t word) {
    return std::rotl((hash ^ word) * 0x9e3779b97f4a7c15ULL, 29);
  };
  std::array<std::uint64_t, 8> hashes{};
  Bytes bytes = std::as_bytes(values);
  for (; bytes.size() >= sizeof hashes; bytes = bytes.subspan(sizeof hashes)) {
#pragma GCC unroll 8
    for (std::size_t lane = 0; lane < hashes.size(); ++lane) {
      std::uint64_t word = 0;
      std::memcpy(&word, &bytes[lane * sizeof word], sizeof word);
      hashes[lane] = mixed(hashes[lane], word);
    }
  }
  std::uint64_t all = fnv1a(reinterpret_cast<const char*>(bytes.data()), bytes.size());
  for (const std::uint64_t hash : hashes) all = mixed(all, hash);
  return static_cast<std::uint32_t>(all ^ all >> 32);
}

/// Payload: u32 hash of the name and the version, whose lowest bit says that the values follow raw; u32 checksum of the
/// values as the sender has decoded them; the body.
class OwnCodec final : public Codec {
 public:
  OwnCodec(std::shared_ptr<CodecDefinition> definition, const Shape& shape)
      : definition_(std::move(definition)), dims_(shape.dims) {
    const std::string words = sentence(definition_->name, " ", definition_->version, " ", definition_->given.bits);
    identity_ = static_cast<std::uint32_t>(fnv1a(words.data(), words.size()) >> 8) & ~kIsRaw;
  }

  [[nodiscard]] std::string_view name() const noexcept override { return definition_->name; }
  void reset() override { watch_ = {}; }
  [[nodiscard]] std::size_t max_payload(std::size_t count) const noexcept override {
    return sizeof(Header) + count * sizeof(float);
  }
  [[nodiscard]] std::size_t typical_payload(std::size_t count) const noexcept override {
    return sizeof(Header) +
           static_cast<std::size_t>(std::ceil(static_cast<double>(count) * definition_->given.bits / 8));
  }
  [[nodiscard]] std::size_t budgeted_payload(std::size_t count) const noexcept override {
    return typical_payload(count);
  }
  [[nodiscard]] bool surveys() const noexcept override { return false; }

  void note_feedback(const StepContext& context) override {
    constexpr double kSuspiciousGrowth = 3;
    constexpr double kFatalGrowth = 1000;
    is_watched_ = true;
    const double growth = watch_.begin_call(context);
    if (growth > kFatalGrowth)
      refuse(sentence("lets the residual explode, which has grown ", fixed(growth, 0), " times",
                      advice_on_residual(name())));
    if (growth > kSuspiciousGrowth) definition_->harms.note(Harm::growing_residual);
  }
  void begin(Chunk /*tensor*/, const StepContext& context) override { random_ = context.own; }

  Bytes encode(Chunk chunk, MutableBytes slot) override {
    Bytes body = std::as_bytes(chunk.floats());
    const bool is_raw = chunk.count == 0 || !call_encode(chunk);
    std::span<const float> decoded = chunk.floats();
    note_payload(chunk.count, is_raw);
    if (!is_raw) {
      decoded = call_decode(chunk);
      body = last_body();
      if (!kernels::all_finite(decoded)) refuse("has decoded finite values as NaN or Inf");
      if (is_watched_) watch_.add(kernels::sum_of_squares(chunk.floats()), squared_distance(decoded, chunk.floats()));
    }
    ByteWriter writer(slot);
    writer.put(Header{identity_ | (is_raw ? kIsRaw : 0), is_raw ? checksum(decoded) : decoded_checksum_});
    writer.put_bytes(body);
    return writer.written();
  }

  void accumulate(Bytes payload, float scale, Chunk out) const override {
    ByteReader reader(payload);
    const auto header = reader.get<Header>();
    const Bytes body = reader.take(reader.remaining());
    if ((header.identity & ~kIsRaw) != identity_) {
      fail(Status::mismatch, "another rank has another version of codec ", name(), " than '", definition_->version,
           "', or other bits: register the same codec on all ranks");
    }
    const bool is_raw = (header.identity & kIsRaw) != 0;
    if (is_raw ? body.size() != out.count * sizeof(float) : body.size() > out.count * sizeof(float)) {
      fail(Status::corrupt, "a payload of ", out.count, " values of codec ", name(), " has ", body.size(), " bytes");
    }
    const std::span<const float> values = is_raw ? raw_values(body) : decoded_values(body, out);
    if (header.checksum != decoded_checksum_) {
      fail(Status::mismatch, "codec ", name(), " decodes a payload to other values than it did on the sender: decode ",
           "must depend on nothing but its arguments, and give the same bits on all hosts");
    }
    const std::span<float> sums = out.floats();
    for (std::size_t i = 0; i < sums.size(); ++i) sums[i] += scale * values[i];
  }

 private:
  struct Header {
    std::uint32_t identity;
    std::uint32_t checksum;
  };
  static constexpr std::uint32_t kIsRaw = 1;
  static constexpr std::size_t kPadding = 64;  // Libraries for bit streams work on whole words, and so beyond the end.

  static double squared_distance(std::span<const float> one, std::span<const float> other) noexcept {
    std::array<float, 1024> differences;
    double squares = 0;
    for (std::size_t at = 0; at < one.size(); at += differences.size()) {
      const std::size_t count = std::min(differences.size(), one.size() - at);
      for (std::size_t i = 0; i < count; ++i) differences[i] = one[at + i] - other[at + i];
      squares += kernels::sum_of_squares({differences.data(), count});
    }
    return squares;
  }

  void note_payload(std::size_t count, bool is_raw) noexcept {
    constexpr std::uint64_t kFewestPayloads = 8;
    raw_excess_ += (is_raw ? 1 : -1) * static_cast<double>(count);
    if (++payloads_ >= kFewestPayloads && raw_excess_ > 0) definition_->harms.note(Harm::raw_payloads);
    if (definition_->is_replaced) definition_->harms.note(Harm::replaced);
  }

  [[noreturn]] void refuse(std::string_view words) const { fail(Status::argument, "codec ", name(), " ", words); }

  [[nodiscard]] goss_chunk described(Chunk chunk) const noexcept {
    return {sizeof(goss_chunk),
            chunk.offset,
            chunk.count,
            chunk.count * sizeof(float),
            0,
            dims_.data(),
            static_cast<int>(dims_.size())};
  }

  template <typename Callback>
  void call(const char* what, const Callback& callback) const {
    const std::shared_lock lock(definition_->mutex);
    if (definition_->is_withdrawn) refuse("is no longer registered");
    std::string words;
    try {
      const char* const error = callback(definition_->given);
      if (error == nullptr) return;
      words = error;
    } catch (const std::exception& error) {
      words = error.what();
    }
    refuse(sentence("has failed in ", what, ": ", words));
  }

  /// Returns whether the body is in body_. Otherwise it is too long.
  bool call_encode(Chunk chunk) {
    goss_chunk about = described(chunk);
    const std::array<std::uint32_t, 4> words = random_.words(chunk.offset);
    about.seed = std::uint64_t{words[0]} << 32 | words[1];
    make_room(chunk.count);
    body_bytes_ = SIZE_MAX;
    call("encode", [&](const goss_codec& codec) {
      return codec.encode(codec.context, &about, chunk.floats().data(), body_.data(), &body_bytes_);
    });
    if (body_bytes_ == SIZE_MAX) refuse("has not set *bytes in encode");
    return body_bytes_ <= about.capacity;
  }

  /// Decodes body_.
  std::span<const float> call_decode(Chunk chunk) const {
    const goss_chunk about = described(chunk);
    const std::span<float> values = std::span(decoded_).first(chunk.count);
    std::ranges::fill(values, 0.0F);
    std::fill_n(&body_[body_bytes_], kPadding, std::byte{0});
    call("decode", [&](const goss_codec& codec) {
      return codec.decode(codec.context, &about, body_.data(), body_bytes_, values.data());
    });
    decoded_checksum_ = checksum(values);
    decoded_chunk_ = {chunk.offset, chunk.count};
    return values;
  }

  /// A rank mostly decodes its own payload next, whose values it has already.
  std::span<const float> decoded_values(Bytes body, Chunk chunk) const {
    if (decoded_chunk_ == std::pair(chunk.offset, chunk.count) && body.size() == body_bytes_ &&
        std::memcmp(body.data(), body_.data(), body_bytes_) == 0) {
      return std::span(decoded_).first(chunk.count);
    }
    make_room(chunk.count);
    body_bytes_ = body.size();
    std::ranges::copy(body, body_.begin());
    return call_decode(chunk);
  }

  std::span<const float> raw_values(Bytes body) const {
    make_room(body.size() / sizeof(float));
    const std::span<float> values = std::span(decoded_).first(body.size() / sizeof(float));
    std::ranges::copy(body, std::as_writable_bytes(values).begin());
    decoded_checksum_ = checksum(values);
    return values;
  }

  /// Forgets the last payload.
  void make_room(std::size_t count) const {
    decoded_chunk_.reset();
    body_.resize(std::max(body_.size(), count * sizeof(float) + kPadding));
    decoded_.resize(std::max(decoded_.size(), count + kPadding / sizeof(float)));
  }
  [[nodiscard]] Bytes last_body() const noexcept { return Bytes(body_).first(body_bytes_); }

  std::shared_ptr<CodecDefinition> definition_;
  std::vector<std::size_t> dims_;
  std::uint32_t identity_ = 0;
  RandomStream random_;
  bool is_watched_ = false;  // The caller keeps a residual.
  ResidualWatch watch_;
  std::uint64_t payloads_ = 0;
  double raw_excess_ = 0;  // So many more values have travelled raw than compressed.

  // The callbacks write only into these buffers, which have the last payload and its values.
  mutable std::vector<std::byte> body_;
  mutable std::size_t body_bytes_ = 0;
  mutable std::vector<float> decoded_;
  mutable std::uint32_t decoded_checksum_ = 0;
  mutable std::optional<std::pair<std::size_t, std::size_t>> decoded_chunk_;
};

}  // namespace

std::string CodecDefinition::take_warning() {
  const std::optional<Harm> harm = harms.take();
  if (!harm) return {};
  if (harm == Harm::growing_residual)
    return sentence("codec ", name, " lets the residual grow fast", advice_on_residual(name));
  if (harm == Harm::raw_payloads) {
    return sentence("most payloads of codec ", name, " are longer than the values, which therefore travel ",
                    "uncompressed. Check the type of what encode returns");
  }
  return sentence("codec ", name, " has been registered again, but earlier tensors still run the earlier codec. ",
                  "Make the tensors or the communicator anew");
}

std::unique_ptr<Codec> make_own_codec(std::shared_ptr<CodecDefinition> definition, const Shape& shape) {
  return std::make_unique<OwnCodec>(std::move(definition), shape);
}

}  // namespace gossamer
