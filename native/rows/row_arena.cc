#include "rows/row_arena.h"

#include <algorithm>
#include <cstring>
#include <new>

#include "base/coding.h"

namespace clustor {
namespace {

// Slabs grow with the table, so that thousands of small partitions take little memory.
constexpr size_t kSlabBytesMin = 1024;
constexpr size_t kSlabBytesMax = 256 * 1024;
// A larger row has a slab of its own.
constexpr size_t kSharedRowBytesMax = kSlabBytesMax / 16;
constexpr size_t kSpareBytesMax = 64;

size_t RowBytes(std::string_view key, std::string_view value) {
  return AlignUp(sizeof(Row) + key.size() + value.size(), alignof(Row));
}

void Place(char* to, std::string_view text) {
  if (!text.empty()) std::memcpy(to, text.data(), text.size());
}

}  // namespace

bool Row::Overwrite(std::string_view new_value, uint64_t new_version) {
  const size_t room = size_t{value_bytes} + spare_bytes;
  if (new_value.size() > room || room - new_value.size() > kSpareBytesMax) return false;
  Place(reinterpret_cast<char*>(this + 1) + key_bytes, new_value);
  value_bytes = static_cast<uint32_t>(new_value.size());
  spare_bytes = static_cast<uint8_t>(room - new_value.size());
  version = new_version;
  is_leased = false;
  return true;
}

Row* RowArena::Add(std::string_view key, std::string_view value, uint64_t version) {
  return Append(SlabFor(RowBytes(key, value)), key, value, version);
}

Row* RowArena::AddSeparator(std::string_view key) {
  return Append(AddSlab(RowBytes(key, {}), RowSlab::State::kFull), key, {}, 0);
}

void RowArena::Release(Row* row) {
  if (--row->references > 0) return;
  row->slab->live_bytes -= row->bytes();
  Review(row->slab);
}

Row* RowArena::NextToMove() {
  RowSlab& slab = sparse_.front();
  Row* row = reinterpret_cast<Row*>(slab.memory.get() + slab.offered_bytes);
  slab.offered_bytes += row->bytes();
  if (slab.offered_bytes == slab.used_bytes) {
    // What is left belongs to older copies of the tree, and goes with them.
    slab.state = RowSlab::State::kDrained;
    others_.splice(others_.end(), sparse_, slab.place);
  }
  return row->references > 0 ? row : nullptr;
}

RowSlab* RowArena::AddSlab(size_t capacity, RowSlab::State state) {
  const auto place = others_.emplace(others_.end());
  place->memory.reset(new std::byte[capacity]);
  place->capacity = capacity;
  place->state = state;
  place->place = place;
  reserved_bytes_ += capacity;
  return &*place;
}

RowSlab* RowArena::SlabFor(size_t row_bytes) {
  if (row_bytes > kSharedRowBytesMax) return AddSlab(row_bytes, RowSlab::State::kFull);
  if (open_ != nullptr) {
    if (open_->capacity - open_->used_bytes >= row_bytes) return open_;
    open_->state = RowSlab::State::kFull;
    Review(open_);
  }
  const size_t wanted = std::max(reserved_bytes_ / 4, 4 * row_bytes);
  open_ = AddSlab(std::clamp(wanted, kSlabBytesMin, kSlabBytesMax), RowSlab::State::kOpen);
  return open_;
}

Row* RowArena::Append(RowSlab* slab, std::string_view key, std::string_view value,
                      uint64_t version) {
  const size_t bytes = RowBytes(key, value);
  Row* row = new (slab->memory.get() + slab->used_bytes) Row{
      .version = version,
      .slab = slab,
      .value_bytes = static_cast<uint32_t>(value.size()),
      .references = 1,
      .key_bytes = static_cast<uint16_t>(key.size()),
      .spare_bytes = static_cast<uint8_t>(bytes - sizeof(Row) - key.size() - value.size()),
      .is_leased = false,
  };
  Place(reinterpret_cast<char*>(row + 1), key);
  Place(reinterpret_cast<char*>(row + 1) + key.size(), value);
  slab->used_bytes += bytes;
  slab->live_bytes += bytes;
  return row;
}

void RowArena::Review(RowSlab* slab) {
  using State = RowSlab::State;
  if (slab->state == State::kOpen) return;
  if (slab->live_bytes == 0) {
    reserved_bytes_ -= slab->capacity;
    (slab->state == State::kSparse ? sparse_ : others_).erase(slab->place);
  } else if (slab->state == State::kFull && 2 * slab->live_bytes < slab->used_bytes) {
    slab->state = State::kSparse;
    sparse_.splice(sparse_.end(), others_, slab->place);
  }
}

}  // namespace clustor
