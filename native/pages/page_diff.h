// The difference between two versions of a page, as steps that turn the old one into the new one.
//
//   step   varint (length * 4 + kind), varint count of unchanged bytes before it, and by kind:
//          0 the new bytes | 1 varint offset in the old page | 2 nothing, for zeros
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "pages/page_format.h"

namespace clustor {

void AppendVarint(uint64_t value, std::vector<std::byte>* to);
// Removes it from `from`. Nothing if the bytes end first, or if it has more than 35 bits.
std::optional<uint64_t> TakeVarint(ConstPage* from);

// Appends nothing for equal pages, and at most twice the size of a page.
// REQUIRES: both have the same size, of at most kPageBytesMax.
void AppendPageDiff(ConstPage before, ConstPage after, std::vector<std::byte>* steps);
// Writes all of `after`. False for invalid steps. REQUIRES: both have the same size.
bool ApplyPageDiff(ConstPage before, ConstPage steps, Page after);
// As ApplyPageDiff, but copies the page only if a step moves bytes.
bool ApplyPageDiffInPlace(ConstPage steps, Page page);

}  // namespace clustor
