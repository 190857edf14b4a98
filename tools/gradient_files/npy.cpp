// The files of numpy.save: a header that is a dict in Python's notation, and the values.
#include "base/error.hpp"
#include "base/number.hpp"
#include "tools/gradient_files/formats.hpp"

namespace gossamer::tools {
namespace {

std::string_view without_blanks(std::string_view text) noexcept {
  return text.substr(std::min(text.find_first_not_of(' '), text.size()));
}

/// Returns the header from the key's value on.
std::string_view after_key(std::string_view header, std::string_view key) {
  for (const char quote : {'\'', '"'}) {
    const std::size_t at = header.find(sentence(quote, key, quote, ':'));
    if (at != std::string_view::npos) return without_blanks(header.substr(at + key.size() + 3));
  }
  fail(Status::corrupt, "its header lacks '", key, "'");
}

/// Reads a tuple such as (3, 4), (5,) or (). Python 2 wrote an L after a number.
std::vector<std::size_t> dims_in(std::string_view tuple) {
  const std::size_t end = tuple.find(')');
  if (!tuple.starts_with('(') || end == std::string_view::npos) fail(Status::corrupt, "its shape is no tuple");
  std::vector<std::size_t> dims;
  for (tuple = without_blanks(tuple.substr(1, end - 1)); !tuple.empty();) {
    const std::string_view digits = tuple.substr(0, tuple.find_first_of("L, "));
    const std::optional<std::size_t> dim = parse_number<std::size_t>(digits);
    if (!dim) fail(Status::corrupt, "its shape has something else than sizes");
    dims.push_back(*dim);
    tuple.remove_prefix(digits.size());
    tuple.remove_prefix(std::min(tuple.find_first_not_of("L, "), tuple.size()));
  }
  return dims;
}

/// `descr` is a byte order, a letter for the kind, and a size, such as <f4.
void set_type(std::string_view descr, StoredArray& array) {
  const std::string_view type = descr.substr(std::min<std::size_t>(descr.size(), 1));
  const bool is_long = type == sentence("f", sizeof(long double));
  array.format = float_format(type == "f2"    ? "F16"
                              : type == "f4"  ? "F32"
                              : type == "f8"  ? "F64"
                              : type == "c8"  ? "C64"
                              : type == "c16" ? "C128"
                              : is_long       ? "long double"
                                              : "");
  array.format.is_big_endian = descr.starts_with('>');
  array.type = sentence("the type ", descr);
  if (type.starts_with('i') || type.starts_with('u')) array.type = "integers";
  if (type.starts_with('c')) array.type = "complex numbers of long doubles: save complex128";
  if (type.starts_with('O')) array.type = "Python's objects, such as a dict or a list: save those by numpy.savez";
  if (type.starts_with('V') || type == "f1") {
    array.type = "a type that NumPy does not name in a file, such as bfloat16: save float32";
  }
}

}  // namespace

void read_npy(const std::string& name, Bytes contents, GradientFile& file) {
  ByteReader reader(contents);
  if (as_text(reader.take(6)) != "\x93NUMPY") fail(Status::corrupt, "'", name, "' is no array of NumPy");
  const int version = reader.get<std::uint8_t>();
  reader.take(1);
  if (version < 1 || version > 3) fail(Status::corrupt, "it is of version ", version, "; known are 1 to 3");
  const std::string_view header =
      as_text(reader.take(version == 1 ? reader.get<std::uint16_t>() : reader.get<std::uint32_t>()));
  StoredArray array{name, "records with named fields", {}, {}, false, reader.take(reader.remaining())};
  if (const std::string_view descr = after_key(header, "descr"); !descr.empty() && descr.front() != '[') {
    set_type(descr.substr(1, std::min<std::size_t>(descr.find(descr.front(), 1) - 1, 20)), array);
    array.is_column_major = after_key(header, "fortran_order").starts_with("True");
    array.dims = dims_in(after_key(header, "shape"));
  }
  if (array.format.bytes > 0 && as_text(array.data).find("\x93NUMPY") != std::string_view::npos) {
    std::size_t bytes = array.format.bytes * (array.format.is_complex ? 2 : 1);
    for (const std::size_t dim : array.dims) bytes *= dim;
    if (bytes < array.data.size()) fail(Status::argument, "has several arrays in a row: save them by numpy.savez");
  }
  add_array(array, file);
}

}  // namespace gossamer::tools
