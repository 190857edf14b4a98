#pragma once

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "tools/table.hpp"

namespace gossamer::convergence {

/// The table has a row for each codec, and a column for each kind of optimiser.
class CodecTable {
 public:
  explicit CodecTable(const std::vector<std::string>& optimisers) : rows_{{"codec", "fewer bytes"}} {
    rows_.front().insert(rows_.front().end(), optimisers.begin(), optimisers.end());
  }

  /// `fewer_bytes` counts when the codec comes for the first time.
  void add(const std::string& codec, const std::string& fewer_bytes, std::size_t optimiser, std::string result) {
    auto row = std::find_if(rows_.begin(), rows_.end(), [&](const auto& cells) { return cells.front() == codec; });
    if (row == rows_.end()) {
      row = rows_.insert(row, {codec, fewer_bytes});
      row->resize(rows_.front().size());
    }
    row->at(2 + optimiser) = std::move(result);
  }

  void print() const { tools::print_markdown(rows_, 1); }

 private:
  std::vector<tools::Cells> rows_;
};

}  // namespace gossamer::convergence
