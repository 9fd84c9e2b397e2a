// The checksum of a database whose log carries pages, and the page after SQLite's last, which says
// how far that log has been applied. SQLite ignores that page. It is sealed like any other.
//
//   0 magic, 8 bytes | 8 hash of the first page u64 | 16 checksum u64 | 24 byte count u32 |
//   28 the position
//
// The hash tells it from an older one that a crash has left before the file was cut.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "pages/page_format.h"

namespace clustor {

// Fits into the smallest page.
inline constexpr size_t kPositionBytesMax = 256;

struct LogPosition {
  // The sum of PageHash over all pages.
  uint64_t checksum = 0;
  // Only JavaScript reads them. Empty while the log carries statements.
  std::vector<std::byte> bytes;
};

// The part of a page that SQLite uses. Seals differ between replicas.
template <typename Bytes>
Bytes WithoutSeal(Bytes page) {
  return page.first(page.size() - kSealBytes);
}

// It is not linear, so changes that are applied to another version of a page give another sum.
uint64_t PageHash(uint32_t number, ConstPage page);

inline uint32_t PositionPageNumber(uint32_t page_count, size_t page_bytes) {
  return page_count + (IsLockPage(page_count, page_bytes) ? 1 : 0);
}

std::vector<std::byte> EncodePositionPage(const LogPosition& position, ConstPage first_page);
// Nothing unless it is the position page that belongs to this first page. An empty `first_page`
// stands for a damaged one, and matches any.
std::optional<LogPosition> DecodePositionPage(ConstPage page, ConstPage first_page);

}  // namespace clustor
