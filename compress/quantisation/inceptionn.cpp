#include <array>
#include <cmath>

#include "base/error.hpp"
#include "compress/codec.hpp"
#include "compress/dense_codec.hpp"
#include "compress/quantisation/inceptionn_kernels.hpp"

namespace gossamer {
namespace {

constexpr std::array kInceptionnKeys = {
    Key{"bound", "10",
        "magnitudes below 2^-bound become zero. Other values are off by at most half of that limit. 2 to 12"},
};

/// INCEPTIONN (Li et al., "A network-centric hardware/algorithm co-design to accelerate distributed training of deep
/// neural networks", MICRO 2018): the bytes of a value depend on its exponent.
///
/// Body: float unit, the tags, the values (inceptionn_kernels.hpp).
class Inceptionn final : public DenseCodec {
 public:
  explicit Inceptionn(int bound) noexcept : DenseCodec("inceptionn.2"), rule_(bound) {}

 private:
  [[nodiscard]] std::size_t body_bytes(std::size_t count) const noexcept override {
    return sizeof(float) + inceptionn::tag_bytes(count) + inceptionn::kBytesOf.back() * count;
  }
  [[nodiscard]] std::size_t typical_body(std::size_t count) const noexcept override {
    return sizeof(float) + inceptionn::tag_bytes(count) + count;
  }

  void encode_body(Chunk chunk, ByteWriter& body) override {
    body.put(context_.input_scale);
    const MutableBytes tags = body.take(inceptionn::tag_bytes(chunk.count));
    body.take(inceptionn::encode(chunk.floats(), context_.input_scale, rule_, tags, body.room().data()));
  }

  void add_body(ByteReader& body, float scale, Chunk out) const override {
    const auto unit = body.get<float>();
    if (!(unit > 0.0F) || !std::isfinite(unit)) fail(Status::corrupt, "inceptionn payload has a unit of ", unit);
    const Bytes tags = body.take(inceptionn::tag_bytes(out.count));
    const Bytes values = body.take(inceptionn::value_bytes(tags, out.count));
    if (!inceptionn::add({tags, values, unit}, rule_, scale, out.floats())) {
      fail(Status::corrupt, "inceptionn payload has a value that is not finite");
    }
  }

  inceptionn::Rule rule_;
};

}  // namespace

CodecEntry inceptionn_entry() noexcept {
  return {.name = "inceptionn",
          .summary = "0, 1, 2 or 4 bytes for a value, by its exponent. The error has a fixed bound",
          .error_feedback = false,
          .error = 0.25,  // with the coarsest bound, values below a quarter become zero
          .keys = kInceptionnKeys,
          .make = [](const Options& options, const Shape&) -> std::unique_ptr<TensorCodec> {
            return std::make_unique<Inceptionn>(static_cast<int>(options.integer("bound", 2, 12)));
          }};
}

}  // namespace gossamer
