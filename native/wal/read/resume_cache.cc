#include "wal/read/resume_cache.h"

#include <algorithm>
#include <utility>

namespace clustor {

ResumeCache* ResumeCache::OfProcess() {
  // The bytes suffice for readers in 15 encrypted blocks of the default size. Every operation
  // searches the points. Never destroyed, because threads may still read while the process exits.
  static ResumeCache* const cache =
      new ResumeCache({.bytes_max = 64 << 20, .points_max = 256, .possible_max = 2});
  return cache;
}

void ResumeCache::Put(const ResumePoint& point, FrameCursor cursor, Successor successor) {
  const MutexLock lock(&mutex_);
  const auto same = std::find_if(items_.begin(), items_.end(), [&](const Item& item) {
    return item.point.log == point.log && item.point.segment_seq == point.segment_seq &&
           item.cursor.frames->file_offset == cursor.frames->file_offset &&
           item.cursor.frames->frames.size() == cursor.frames->frames.size();
  });
  if (same == items_.end()) {
    bytes_ += cursor.frames->memory.bytes();
  } else {
    cursor.frames = same->cursor.frames;
  }
  items_.push_back({point, std::move(cursor), successor});
  Trim();
}

std::optional<FrameCursor> ResumeCache::Take(const ResumePoint& point) {
  const MutexLock lock(&mutex_);
  for (size_t position = 0; position < items_.size(); ++position) {
    if (items_[position].point == point) return Remove(position);
  }
  const auto bare = std::find(bare_points_.begin(), bare_points_.end(), point);
  if (bare == bare_points_.end()) return std::nullopt;
  bare_points_.erase(bare);
  return FrameCursor();
}

void ResumeCache::Forget(const void* log) {
  const MutexLock lock(&mutex_);
  for (size_t position = items_.size(); position-- > 0;) {
    if (items_[position].point.log == log) Remove(position);
  }
  std::erase_if(bare_points_, [log](const ResumePoint& point) { return point.log == log; });
}

uint64_t ResumeCache::bytes() const {
  const MutexLock lock(&mutex_);
  return bytes_;
}

void ResumeCache::Trim() {
  size_t possible_count = 0;
  for (size_t position = items_.size(); position-- > 0;) {
    const bool is_possible = items_[position].successor == Successor::kPossible;
    if (is_possible && ++possible_count > limits_.possible_max) DropFrames(position);
  }
  while (items_.size() > 1 && (bytes_ > limits_.bytes_max || items_.size() > limits_.points_max)) {
    DropFrames(0);
  }
}

FrameCursor ResumeCache::Remove(size_t position) {
  FrameCursor cursor = std::move(items_[position].cursor);
  items_.erase(items_.begin() + static_cast<std::ptrdiff_t>(position));
  const bool is_shared = std::any_of(items_.begin(), items_.end(), [&](const Item& other) {
    return other.cursor.frames == cursor.frames;
  });
  if (!is_shared) bytes_ -= cursor.frames->memory.bytes();
  return cursor;
}

void ResumeCache::DropFrames(size_t position) {
  bare_points_.push_back(items_[position].point);
  if (bare_points_.size() > limits_.points_max) bare_points_.erase(bare_points_.begin());
  Remove(position);
}

}  // namespace clustor
