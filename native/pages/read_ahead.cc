#include "pages/read_ahead.h"

#include <algorithm>
#include <cstring>

#include "os/thread.h"

namespace clustor {
namespace {

constexpr uint64_t kOrderedReadsMin = 4;
constexpr uint64_t kReadAheadBytesMax = 128 * 1024;
// About twice what it costs to rehearse a call.
constexpr uint64_t kSlowReadNs = 150'000;

// Only a read that the cache cannot serve is timed, so a busy processor does not pass for a disk.
StatusOr<size_t> ReadTimed(File* file, uint64_t offset, std::span<std::byte> into,
                           std::atomic<uint32_t>* slow_count) {
  const CachedRead cached = file->ReadIfCached(offset, into);
  if (cached == CachedRead::kRead) return into.size();
  if (cached == CachedRead::kUnknown) return file->ReadAt(offset, into);
  const uint64_t start_ns = MonotonicNowNs();
  StatusOr<size_t> bytes = file->ReadAt(offset, into);
  if (MonotonicNowNs() - start_ns >= kSlowReadNs) ++*slow_count;
  return bytes;
}

}  // namespace

StatusOr<size_t> ReadAhead::ReadAt(File* file, uint64_t offset, std::span<std::byte> into,
                                   std::atomic<uint32_t>* slow_count) {
  // A scan of a table skips the inner pages that lie between its leaves.
  const bool is_ordered = offset >= next_offset_ && offset <= next_offset_ + into.size();
  ordered_count_ = is_ordered ? ordered_count_ + 1 : 0;
  next_offset_ = offset + into.size();
  if (ordered_count_ >= kOrderedReadsMin && !Has(offset, into.size())) {
    // A run is no longer than what was read in order, which bounds the waste.
    const size_t wanted = std::min<uint64_t>(kReadAheadBytesMax, ordered_count_ * into.size());
    if (buffer_.size() < wanted) buffer_.resize(wanted);
    const StatusOr<size_t> bytes = file->ReadAt(offset, std::span(buffer_).first(wanted));
    run_offset_ = offset;
    // The failure may concern bytes that nobody has asked for.
    run_bytes_ = bytes.ok() ? *bytes : 0;
  }
  if (!Has(offset, into.size())) {
    return slow_count ? ReadTimed(file, offset, into, slow_count) : file->ReadAt(offset, into);
  }
  std::memcpy(into.data(), &buffer_[offset - run_offset_], into.size());
  return into.size();
}

void ReadAhead::Forget(uint64_t offset, uint64_t bytes) {
  if (offset < run_offset_ + run_bytes_ && run_offset_ < offset + bytes) Forget();
}

}  // namespace clustor
