// ChunkTagCache: keeps the chunk tags of the encrypted blocks that short reads have used last. Any
// thread. Nothing here becomes stale, for the reasons in resume_cache.h.
#pragma once

#include <compare>
#include <cstdint>
#include <list>
#include <map>
#include <memory>

#include "os/mutex.h"
#include "wal/read/chunk_tags.h"

namespace clustor {

struct BlockAddress {
  const void* log = nullptr;
  uint64_t segment_seq = 0;
  uint64_t offset = 0;
  friend auto operator<=>(const BlockAddress&, const BlockAddress&) = default;
};

class ChunkTagCache {
 public:
  // Beyond bytes_max, the least recently used tags are dropped.
  explicit ChunkTagCache(uint64_t bytes_max) : bytes_max_(bytes_max) {}

  // The one that all logs share, so that its limit holds however many are open. Lives forever.
  static ChunkTagCache* OfProcess();

  // Tags that the block already has stay.
  void Put(const BlockAddress& block, std::shared_ptr<const ChunkTags> tags) EXCLUDES(mutex_);
  // Null if the block has none.
  std::shared_ptr<const ChunkTags> Find(const BlockAddress& block) EXCLUDES(mutex_);
  // Drops the tags of a log's segments below this one.
  void Forget(const void* log, uint64_t below_segment = UINT64_MAX) EXCLUDES(mutex_);

  uint64_t bytes() const EXCLUDES(mutex_);

 private:
  struct Item {
    std::shared_ptr<const ChunkTags> tags;
    std::list<BlockAddress>::iterator use;
  };
  using Items = std::map<BlockAddress, Item>;

  Items::iterator Remove(Items::iterator item) REQUIRES(mutex_);

  const uint64_t bytes_max_;
  mutable Mutex mutex_;
  Items items_ GUARDED_BY(mutex_);
  std::list<BlockAddress> uses_ GUARDED_BY(mutex_);  // Least recently used first.
  uint64_t bytes_ GUARDED_BY(mutex_) = 0;
};

}  // namespace clustor
