// The memory of rows. They are appended to slabs, and a slab is freed when its last row is.
// A slab that has become half empty offers its rows to be moved, one at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <string_view>

namespace clustor {

inline constexpr size_t kRowKeyBytesMax = UINT16_MAX;
inline constexpr size_t kRowValueBytesMax = 1u << 30;

struct RowSlab;

// The header of a row. Its key and value follow it.
struct Row {
  uint64_t version;
  RowSlab* slab;
  uint32_t value_bytes;
  // How many tree nodes hold it; 0 once it is dead.
  uint32_t references;
  uint16_t key_bytes;
  // Unused bytes after the value.
  uint8_t spare_bytes;
  // Whether writing the key ends a lease. Only the current tree reads this.
  bool is_leased;

  std::string_view key() const { return {reinterpret_cast<const char*>(this + 1), key_bytes}; }
  std::string_view value() const { return {key().data() + key_bytes, value_bytes}; }
  size_t bytes() const { return sizeof(Row) + key_bytes + value_bytes + spare_bytes; }

  // Replaces the value in place. Returns false if that would not fit, or waste too much.
  bool Overwrite(std::string_view new_value, uint64_t new_version);
};

struct RowSlab {
  enum class State { kOpen, kFull, kSparse, kDrained };

  std::unique_ptr<std::byte[]> memory;
  size_t capacity = 0;
  size_t used_bytes = 0;
  size_t live_bytes = 0;
  // The rows before this offset have been offered.
  size_t offered_bytes = 0;
  State state = State::kOpen;
  std::list<RowSlab>::iterator place;
};

class RowArena {
 public:
  // A row with one reference. REQUIRES: key and value are within the limits above.
  Row* Add(std::string_view key, std::string_view value, uint64_t version);
  // A row without a value that is never offered to be moved.
  Row* AddSeparator(std::string_view key);

  void Release(Row* row);

  bool has_rows_to_move() const { return !sparse_.empty(); }
  // The next row of a sparse slab, or null if that row is dead. REQUIRES: has_rows_to_move().
  Row* NextToMove();

  // Of all slabs.
  size_t reserved_bytes() const { return reserved_bytes_; }

 private:
  RowSlab* AddSlab(size_t capacity, RowSlab::State state);
  RowSlab* SlabFor(size_t row_bytes);
  Row* Append(RowSlab* slab, std::string_view key, std::string_view value, uint64_t version);
  // Frees a slab without rows, and queues one that has become sparse.
  void Review(RowSlab* slab);

  std::list<RowSlab> sparse_;
  std::list<RowSlab> others_;
  RowSlab* open_ = nullptr;
  size_t reserved_bytes_ = 0;
};

}  // namespace clustor
