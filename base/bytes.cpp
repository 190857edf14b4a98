#include "base/bytes.hpp"

#include "base/error.hpp"

namespace gossamer {

void ByteWriter::fail_for_room(std::size_t bytes) {
  fail(Status::internal, "slot of ", bytes, " bytes is too small for a payload");
}

void ByteReader::fail_for_lack(std::size_t bytes, std::size_t lacking) {
  fail(Status::corrupt, "payload of ", bytes, " bytes ends ", lacking, " bytes early");
}

void ByteReader::fail_for_excess(std::size_t bytes, std::size_t excess) {
  fail(Status::corrupt, "payload of ", bytes, " bytes has ", excess, " too many");
}

}  // namespace gossamer
