// The sorted keys of one tree node. A search reads the node, and of the rows only the one that it
// finds: the node holds the prefix that its keys share, and the next eight bytes of each.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "rows/row_arena.h"

namespace clustor {

// Asks the processor to load memory that is about to be read.
inline void Prefetch([[maybe_unused]] const void* start, [[maybe_unused]] size_t bytes) {
#if defined(__GNUC__)
  for (size_t at = 0; at < bytes; at += 64) {
    __builtin_prefetch(static_cast<const char*>(start) + at);
  }
#endif
}

// It does not count references.
class KeyList {
 public:
  static constexpr size_t kCapacity = 64;

  struct Place {
    // How many keys are less.
    size_t position;
    bool is_found;
  };

  size_t count() const { return count_; }
  Row* operator[](size_t position) const { return rows_[position]; }

  Place Find(std::string_view key) const;

  // REQUIRES: count() < kCapacity; the order stays.
  void Insert(size_t position, Row* row);
  // REQUIRES: the key is the same.
  void Replace(size_t position, Row* row) { rows_[position] = row; }
  void Erase(size_t position);
  // Moves the keys from a position on to the end of another list.
  void MoveTail(size_t position, KeyList* to);

 private:
  static constexpr size_t kPrefixBytesMax = 46;

  std::string_view prefix() const { return {prefix_, prefix_bytes_}; }
  uint64_t HeadOf(std::string_view key) const;
  // Computes the prefix and the heads again.
  void Refit();

  uint8_t count_ = 0;
  uint8_t prefix_bytes_ = 0;
  char prefix_[kPrefixBytesMax];
  uint64_t heads_[kCapacity];
  Row* rows_[kCapacity];
};

}  // namespace clustor
