// The spare blocks of a pool whose ranks deal together.
#include "lib/pool/row_blocks.hpp"

#include <doctest/doctest.h>

#include <vector>

#include "lib/pool/rows.hpp"

namespace gossamer::test::row_blocks_test {

TEST_CASE("row blocks: the next rows get the blocks of the last ones, unless the endpoint may still use those") {
  const std::vector<std::byte> row(std::size_t{1} << 20);
  for (const bool is_exposed : {false, true}) {
    MessageMemory memory;
    RowBlocks blocks(memory, row.size());
    const std::byte* const first = [&] {
      Rows rows(blocks);
      rows.append(row.data());
      if (is_exposed) memory.expose(rows[0]);
      return rows[0];
    }();
    const MessageBuffer rival(memory, row.size());  // It would get the memory of a block that was freed.
    Rows next(blocks);
    next.append(row.data());
    CHECK((next[0] == first) == !is_exposed);
  }
}

}  // namespace gossamer::test::row_blocks_test
