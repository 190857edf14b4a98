#include "base/sentence.hpp"

namespace gossamer::detail {

void Part::append_to(std::string& text) const {
  switch (kind_) {
    case Kind::text:
      text += text_;
      break;
    case Kind::character:
      text += character_;
      break;
    case Kind::signed_integer:
      text += std::to_string(signed_);
      break;
    case Kind::unsigned_integer:
      text += std::to_string(unsigned_);
      break;
    case Kind::real:
      text += general(real_, 6);
      break;
  }
}

std::string joined(std::initializer_list<Part> parts) {
  std::string text;
  for (const Part& part : parts) part.append_to(text);
  return text;
}

}  // namespace gossamer::detail
