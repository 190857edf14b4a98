#include "lib/checkpoint/format.hpp"

#include <array>
#include <map>
#include <nlohmann/json.hpp>

#include "base/checksum.hpp"
#include "base/number.hpp"
#include "lib/checkpoint/migrate.hpp"
#include "lib/checkpoint/parsed_spec.hpp"
#include "lib/tensor/tensor.hpp"

namespace gossamer {
namespace {

constexpr std::string_view kFormat = "GOSSTSR5";
constexpr std::string_view kMetadata = "__metadata__";
constexpr std::string_view kChecksum = "checksum";
constexpr std::size_t kWord = sizeof(std::uint64_t);  // The header's length and the checksum have so many bytes.
constexpr std::size_t kMaxDigits = 24;                // No number has a longer text.
constexpr std::size_t kMaxHeaderBytes = 100'000'000;  // This is the limit of the safetensors format.

/// Calls visit(key, number) for each number of the metadata.
template <typename State, typename Visit>
void visit_numbers(State& state, const Visit& visit) {
  visit("rank", state.rank);
  visit("ranks", state.ranks);
  visit("calls", state.progress.calls);
  visit("dense_calls", state.progress.dense);
  visit("mixes", state.progress.mixes);
  visit("rounds", state.progress.rounds);
  visit("pushes", state.mailbox.pushes);
  visit("push_sum_weight", state.mailbox.weight);
  visit("residual_ranks", state.residual_ranks);
  visit("density.own", state.measured.own);
  visit("density.sum", state.measured.sum);
  visit("density.age", state.measured.age);
  visit("placement", state.placement);
  visit("graph", state.graph);
  visit("mixed", state.mixed);
  visit("fragments", state.fragments);
  visit("knows_model", state.knows_model);
  visit("late", state.is_late);
  visit("late.stage", state.late_stage);
  visit("late.fragment", state.late_fragment);
}

std::string_view type_of_width(std::size_t width) noexcept {
  return width == sizeof(double) ? "F64" : width == sizeof(float) ? "F32" : "U8";
}

/// A name may have any bytes. Those that are not UTF-8 are replaced.
std::string json_string(std::string_view text) {
  return nlohmann::json(text).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

template <typename Number>
std::string digits_of(Number number) {
  return std::is_integral_v<Number> ? std::to_string(number) : general(static_cast<double>(number), 17);
}

std::string json_list(std::span<const std::size_t> numbers) {
  std::string text;
  for (const std::size_t each : numbers) text += (text.empty() ? "" : ",") + digits_of(each);
  return "[" + text + "]";
}

// ---- Reading --------------------------------------------------------------------------------------------------------

/// The header of a safetensors file: objects whose fields are texts, or lists of numbers. It takes the parser's events,
/// since a tree of nlohmann::json allocates while it is destroyed, and so would end a program that is out of memory.
struct Header {
  struct Field {
    std::string text;
    std::vector<std::size_t> numbers;
  };
  using Object = std::map<std::string, Field, std::less<>>;

  std::map<std::string, Object, std::less<>> objects;
  int depth = 0;
  Object* object = nullptr;
  Field* field = nullptr;

  bool start_object(std::size_t /*size*/) { return ++depth <= 2; }
  bool end_object() {
    field = nullptr;
    return --depth >= 0;
  }
  bool key(std::string& name) {
    if (depth == 1) object = &objects[name];
    if (depth == 2) field = &(*object)[name];
    return true;
  }
  bool string(std::string& text) const {
    if (field != nullptr) field->text = std::move(text);
    return field != nullptr;
  }
  [[nodiscard]] bool number_unsigned(std::size_t number) const {
    if (field != nullptr) field->numbers.push_back(number);
    return field != nullptr;
  }
  [[nodiscard]] bool start_array(std::size_t /*size*/) const { return field != nullptr; }
  static bool end_array() { return true; }
  static bool null() { return false; }
  static bool boolean(bool /*value*/) { return false; }
  static bool number_integer(std::int64_t /*number*/) { return false; }
  static bool number_float(double /*number*/, const std::string& /*text*/) { return false; }
  static bool binary(nlohmann::json::binary_t& /*bytes*/) { return false; }
  static bool parse_error(std::size_t /*at*/, const std::string& /*token*/, const std::exception& /*error*/) {
    return false;
  }
};

class StateReader {
 public:
  StateReader(Bytes bytes, std::string_view tensor) : bytes_(bytes), tensor_(tensor) {
    const std::uint64_t length = bytes.size() < 2 * kWord ? 0 : ByteReader(bytes).get<std::uint64_t>();
    if (length == 0 || length > kMaxHeaderBytes || bytes[kWord] != std::byte{'{'})
      fail(Status::corrupt, bytes.size(), " bytes are not the saved state of a tensor");
    expect_whole(length <= bytes.size() - kWord);
    const std::string_view json(reinterpret_cast<const char*>(bytes.data()) + kWord, length);
    expect_whole(nlohmann::json::sax_parse(json.begin(), json.end(), &header_));
    data_ = bytes.subspan(kWord + length);
    metadata_ = std::move(header_.objects[std::string(kMetadata)]);
    header_.objects.erase(std::string(kMetadata));
  }

  SavedState read() {
    if (text("format") != kFormat) {
      fail(Status::corrupt, bytes_.size(), " bytes are not the saved state of a tensor in the format ", kFormat,
           ", or a later version of Gossamer has saved them");
    }
    if (text(kChecksum) != "none") {
      const Bytes summed = bytes_.first(bytes_.size() - kWord);
      expect_whole(ByteReader(bytes_.last(kWord)).get<std::uint64_t>() == checksum_of(summed));
    }
    SavedState state;
    state.name = text("name");
    state.shape = {dtype(), list("shape")};
    state.codec = text("codec");
    state.mixing = text("mixing");
    state.outer = text("outer");
    state.layout = text("layout");
    visit_numbers(state, [this](std::string_view key, auto& number) { parse(text(key), number); });
    state.id = static_cast<std::uint64_t>(state.rank);
    expect_whole(state.rank >= 0 && state.rank < state.ranks && state.residual_ranks >= 0);
    for (auto& [name, object] : header_.objects) add_array(state, name, object);
    return state;
  }

 private:
  void expect_whole(bool is_whole) const {
    if (!is_whole) fail(Status::corrupt, "the saved state of '", tensor_, "', ", bytes_.size(), " bytes, is not whole");
  }
  /// Empty if the metadata lack the key.
  [[nodiscard]] std::string_view text(std::string_view key) const {
    const auto found = metadata_.find(key);
    return found == metadata_.end() ? std::string_view() : found->second.text;
  }
  template <typename Number>
  void parse(std::string_view digits, Number& number) const {
    const std::optional<Number> parsed = parse_number<Number>(digits);
    expect_whole(parsed.has_value());
    number = parsed.value_or(0);
  }
  [[nodiscard]] std::vector<std::size_t> list(std::string_view key) const {
    Header::Field numbers;
    Header events{.objects = {}, .depth = 2, .field = &numbers};
    expect_whole(text(key).empty() || nlohmann::json::sax_parse(text(key), &events));
    return std::move(numbers.numbers);
  }
  [[nodiscard]] DType dtype() const {
    constexpr std::array kTypes = {DType::float32, DType::float64, DType::float16, DType::bfloat16};
    const auto* const found = std::ranges::find(kTypes, text("dtype"), [](DType each) { return name_of(each); });
    expect_whole(found != kTypes.end());
    return *found;
  }
  void add_array(SavedState& state, const std::string& name, Header::Object& object) const {
    if (name == kChecksum) return;
    const std::string& type = object["dtype"].text;
    const std::size_t width = type == "F64" ? sizeof(double) : type == "F32" ? sizeof(float) : 1;
    const std::vector<std::size_t>& offsets = object["data_offsets"].numbers;
    expect_whole(type == type_of_width(width) && offsets.size() == 2 && offsets[0] <= offsets[1] &&
                 offsets[1] <= data_.size() && (offsets[1] - offsets[0]) % width == 0);
    std::vector<std::size_t> elements = list(name + ".elements");
    if (elements.empty()) elements.resize(2);
    expect_whole(elements.size() == 2 && elements[0] <= SIZE_MAX - elements[1]);
    state.add(name, data_.subspan(offsets[0], offsets[1] - offsets[0]), width, {elements[0], elements[1]});
  }

  Bytes bytes_;
  std::string_view tensor_;
  Header header_;
  Header::Object metadata_;
  Bytes data_;
};

}  // namespace

std::string in_words(const Shape& shape) {
  std::string words;
  for (const std::size_t dim : shape.dims) words += sentence(words.empty() ? "" : " x ", dim);
  return sentence(words.empty() ? "one" : words, " ", name_of(shape.dtype));
}

SavedState read_state(Bytes bytes, Tensor& tensor) {
  if (is_earlier_state(bytes)) return migrate_state(bytes, tensor);
  SavedState state = StateReader(bytes, tensor.name()).read();
  const Shape& shape = tensor.shape();
  if (json_string(state.name) != json_string(tensor.name()) || state.shape.dtype != shape.dtype ||
      state.shape.dims != shape.dims) {
    fail(Status::mismatch, "the state was saved by '", state.name, "' with ", in_words(state.shape),
         ", and the tensor is '", tensor.name(), "' with ", in_words(shape),
         ": register the tensor as it was, or go on without its state");
  }
  return state;
}

// ---- Writing --------------------------------------------------------------------------------------------------------

/// Wide numbers come first, so that every array is aligned. Spaces fill what the numbers lack of their longest texts.
StateWriter::StateWriter(const SavedState& state) {
  std::size_t spaces = 0;
  const auto add_text = [&](std::string_view key, std::string_view text) {
    header_ += sentence(header_.back() == '{' ? "" : ",", json_string(key), ":", json_string(text));
  };
  const auto add_digits = [&](std::string_view key, const std::string& text, std::size_t longest) {
    add_text(key, text);
    spaces += longest - text.size();
  };
  header_ = sentence("{", json_string(kMetadata), ":{");
  add_text("format", kFormat);
  add_text("name", state.name);
  add_text("dtype", name_of(state.shape.dtype));
  add_text("shape", json_list(state.shape.dims));
  add_text("codec", parsed_codec(state.codec));
  add_text("layout", state.layout);
  add_text("mixing", parsed_mixing(state.mixing));
  add_text("outer", parsed_outer(state.outer));
  visit_numbers(state, [&](std::string_view key, auto number) { add_digits(key, digits_of(number), kMaxDigits); });
  for (const SavedState::Array& array : state.arrays) {
    arrays_.push_back(&array);
    const bool may_have_elements = array.elements != ElementRange() || array.name == "late.correction";
    const std::array<std::size_t, 2> elements = {array.elements.offset, array.elements.count};
    if (may_have_elements) add_digits(array.name + ".elements", json_list(elements), 2 * kMaxDigits);
  }
  header_ += '}';

  std::size_t offset = 0;
  const auto add_array = [&](std::string_view name, std::size_t width, std::size_t bytes) {
    header_ += sentence(",", json_string(name), R"(:{"dtype":")", type_of_width(width), R"(","shape":)",
                        json_list(std::array{bytes / width}), R"(,"data_offsets":)",
                        json_list(std::array{offset, offset + bytes}), "}");
    offset += bytes;
  };
  std::ranges::stable_sort(arrays_, std::greater<>(), &SavedState::Array::width);
  for (const SavedState::Array* const array : arrays_) add_array(array->name, array->width, array->size);
  add_array(kChecksum, 1, kWord);
  header_ += '}';
  header_.resize((header_.size() + spaces + kWord - 1) / kWord * kWord, ' ');
  size_ = kWord + header_.size() + offset;
}

void StateWriter::write(MutableBytes out) const {
  ByteWriter writer(out);
  writer.put(std::uint64_t{header_.size()});
  writer.put_bytes(std::as_bytes(std::span(header_)));
  for (const SavedState::Array* const array : arrays_) array->copy_to(writer.take(array->size));
  writer.put(checksum_of(writer.written()));
}

}  // namespace gossamer
