#include "wal/read/chunk_tag_cache.h"

#include <utility>

namespace clustor {

namespace {

uint64_t CachedBytesOf(const ChunkTags& tags) {
  // The nodes of the map and the list, and the shared pointer's count.
  constexpr uint64_t kBookkeepingBytes = 192;
  return tags.memory_bytes() + kBookkeepingBytes;
}

}  // namespace

ChunkTagCache* ChunkTagCache::OfProcess() {
  // Enough for about 15 GiB of large blocks. Never destroyed, because threads may still read while
  // the process exits.
  static ChunkTagCache* const cache = new ChunkTagCache(16 << 20);
  return cache;
}

void ChunkTagCache::Put(const BlockAddress& block, std::shared_ptr<const ChunkTags> tags) {
  const MutexLock lock(&mutex_);
  if (items_.contains(block)) return;
  bytes_ += CachedBytesOf(*tags);
  items_.emplace(block, Item{std::move(tags), uses_.insert(uses_.end(), block)});
  while (bytes_ > bytes_max_) Remove(items_.find(uses_.front()));
}

std::shared_ptr<const ChunkTags> ChunkTagCache::Find(const BlockAddress& block) {
  const MutexLock lock(&mutex_);
  const auto item = items_.find(block);
  if (item == items_.end()) return nullptr;
  uses_.splice(uses_.end(), uses_, item->second.use);
  return item->second.tags;
}

void ChunkTagCache::Forget(const void* log, uint64_t below_segment) {
  const MutexLock lock(&mutex_);
  const auto end = items_.lower_bound({log, below_segment, 0});
  for (auto item = items_.lower_bound({log, 0, 0}); item != end;) item = Remove(item);
}

uint64_t ChunkTagCache::bytes() const {
  const MutexLock lock(&mutex_);
  return bytes_;
}

ChunkTagCache::Items::iterator ChunkTagCache::Remove(Items::iterator item) {
  bytes_ -= CachedBytesOf(*item->second.tags);
  uses_.erase(item->second.use);
  return items_.erase(item);
}

}  // namespace clustor
