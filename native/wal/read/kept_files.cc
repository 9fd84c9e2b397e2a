#include "wal/read/kept_files.h"

#include <algorithm>
#include <utility>

#include "os/descriptor_limit.h"

namespace clustor {

KeptFiles* KeptFiles::OfProcess() {
  // A process with few descriptors needs them for files that it cannot do without. Never destroyed,
  // because threads may still read while the process exits.
  static KeptFiles* const files =
      new KeptFiles(static_cast<size_t>(std::clamp<uint64_t>(DescriptorLimit() / 32, 1, 32)));
  return files;
}

void KeptFiles::Put(const void* log, uint64_t segment_seq, std::unique_ptr<File> file,
                    uint64_t now_ns) {
  std::unique_ptr<File> closing;  // Declared first, so that it closes after the mutex is released.
  const MutexLock lock(&mutex_);
  auto replaced = std::find_if(items_.begin(), items_.end(), [&](const Item& item) {
    return item.log == log && item.segment_seq == segment_seq;
  });
  if (replaced == items_.end() && items_.size() == count_max_) replaced = items_.begin();
  if (replaced != items_.end()) {
    closing = std::move(replaced->file);
    items_.erase(replaced);
  }
  items_.push_back({log, segment_seq, now_ns, std::move(file)});
}

void KeptFiles::Forget(const void* log, uint64_t below_segment) {
  while (TakeOne(log, below_segment) != nullptr) {
  }
}

bool KeptFiles::ReadIfCached(const void* log, uint64_t segment_seq, uint64_t offset,
                             std::span<std::byte> into, uint64_t now_ns) {
  const MutexLock lock(&mutex_);
  for (const Item& item : items_) {
    if (item.log != log || item.segment_seq != segment_seq) continue;
    return now_ns <= item.opened_ns + kAgeNsMax &&
           item.file->ReadIfCached(offset, into) == CachedRead::kRead;
  }
  return false;
}

std::unique_ptr<File> KeptFiles::TakeOne(const void* log, uint64_t below_segment) {
  const MutexLock lock(&mutex_);
  const auto found = std::find_if(items_.begin(), items_.end(), [&](const Item& item) {
    return item.log == log && item.segment_seq < below_segment;
  });
  if (found == items_.end()) return nullptr;
  std::unique_ptr<File> file = std::move(found->file);
  items_.erase(found);
  return file;
}

}  // namespace clustor
