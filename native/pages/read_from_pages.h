// Reads a range of bytes from a source of whole pages.
#pragma once

#include <algorithm>
#include <cstring>
#include <memory>
#include <span>

#include "pages/layer_stack.h"

namespace clustor {

// Returns how many bytes there were; the rest of `into` is zeroed. `read_page` takes a number and a
// Page, and returns a Status.
template <typename ReadPage>
StatusOr<size_t> ReadFromPages(Extent extent, uint64_t offset, std::span<std::byte> into,
                               ReadPage read_page) {
  const size_t page_bytes = extent.page_bytes;
  const uint64_t bytes = uint64_t{extent.page_count} * page_bytes;
  const size_t present = offset < bytes ? std::min<uint64_t>(into.size(), bytes - offset) : 0;
  for (size_t done = 0; done < present;) {
    const auto number = static_cast<uint32_t>((offset + done) / page_bytes);
    const size_t start = (offset + done) % page_bytes;
    const size_t count = std::min(present - done, page_bytes - start);
    if (count == page_bytes) {
      RETURN_IF_ERROR(read_page(number, into.subspan(done, count)));
    } else {
      const std::unique_ptr<std::byte[]> page(new std::byte[page_bytes]);
      RETURN_IF_ERROR(read_page(number, Page(page.get(), page_bytes)));
      std::memcpy(&into[done], &page[start], count);
    }
    done += count;
  }
  std::ranges::fill(into.subspan(present), std::byte{0});
  return present;
}

}  // namespace clustor
