// Rows in the layout of a key-value snapshot (src/key-value/snapshot.ts), which scans read too.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

#include "rows/row_tree.h"

namespace clustor {

struct RowPageRequest {
  std::string_view start;
  // Exclusive.
  std::optional<std::string_view> end;
  size_t rows_max;
  // The page ends with the row that reaches this size.
  size_t bytes_max;
};

struct RowPage {
  std::string bytes;
  // The first key of the range that the page lacks.
  std::optional<std::string> next;
};

RowPage EncodeRowPage(const RowTree& tree, const RowPageRequest& request);

}  // namespace clustor
