#include "pages/position_page.h"

#include <algorithm>
#include <cstring>

#include "base/coding.h"
#include "base/crc32c.h"

namespace clustor {
namespace {

constexpr char kMagic[] = "clustorP";
constexpr size_t kFirstPageHashAt = 8;
constexpr size_t kChecksumAt = 16;
constexpr size_t kByteCountAt = 24;
constexpr size_t kPositionAt = 28;

}  // namespace

// The finalizer of SplitMix64 over the page's number and CRC.
uint64_t PageHash(uint32_t number, ConstPage page) {
  uint64_t hash = (uint64_t{number} + 1) << 32 | Crc32c(WithoutSeal(page));
  hash = (hash ^ hash >> 30) * 0xbf58476d1ce4e5b9;
  hash = (hash ^ hash >> 27) * 0x94d049bb133111eb;
  return hash ^ hash >> 31;
}

std::vector<std::byte> EncodePositionPage(const LogPosition& position, ConstPage first_page) {
  std::vector<std::byte> page(first_page.size());
  std::memcpy(page.data(), kMagic, kFirstPageHashAt);
  Store64(&page[kFirstPageHashAt], PageHash(0, first_page));
  Store64(&page[kChecksumAt], position.checksum);
  Store32(&page[kByteCountAt], static_cast<uint32_t>(position.bytes.size()));
  std::ranges::copy(position.bytes, &page[kPositionAt]);
  return page;
}

std::optional<LogPosition> DecodePositionPage(ConstPage page, ConstPage first_page) {
  const uint32_t byte_count = Load32(&page[kByteCountAt]);
  const bool belongs =
      first_page.empty() || Load64(&page[kFirstPageHashAt]) == PageHash(0, first_page);
  const bool is_valid = std::memcmp(page.data(), kMagic, kFirstPageHashAt) == 0 && belongs &&
                        byte_count > 0 && byte_count <= kPositionBytesMax;
  if (!is_valid) return std::nullopt;
  const ConstPage bytes = page.subspan(kPositionAt, byte_count);
  return LogPosition{Load64(&page[kChecksumAt]), {bytes.begin(), bytes.end()}};
}

}  // namespace clustor
