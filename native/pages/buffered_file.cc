#include "pages/buffered_file.h"

#include <algorithm>
#include <cstring>

namespace clustor {
namespace {

// A small file is not worth the memory of a buffer.
constexpr uint64_t kUnbufferedBytes = 1024 * 1024;
constexpr size_t kTailBytesMax = 128 * 1024;

}  // namespace

Status BufferedFile::WriteAt(uint64_t offset, std::span<const std::byte> block) {
  const MutexLock lock(&mutex_);
  read_ahead_.Forget(offset, block.size());
  if (offset < std::max(written_bytes_, kUnbufferedBytes)) {
    RETURN_IF_ERROR(file_->WriteAt(offset, block));
    written_bytes_ = std::max<uint64_t>(written_bytes_, offset + block.size());
    return Status::Ok();
  }
  if (offset < written_bytes_ + tail_.size()) {
    std::memcpy(&tail_[offset - written_bytes_], block.data(), block.size());
    return Status::Ok();
  }
  if (tail_.size() >= kTailBytesMax) {
    // A failed attempt may have left other bytes there.
    read_ahead_.Forget(written_bytes_, tail_.size());
    RETURN_IF_ERROR(file_->WriteAt(written_bytes_, tail_));
    written_bytes_ += tail_.size();
    tail_.clear();
  }
  tail_.insert(tail_.end(), block.begin(), block.end());
  return Status::Ok();
}

StatusOr<size_t> BufferedFile::ReadAt(uint64_t offset, std::span<std::byte> block) {
  const MutexLock lock(&mutex_);
  if (offset < written_bytes_) return read_ahead_.ReadAt(file_.get(), offset, block);
  if (offset >= written_bytes_ + tail_.size()) return size_t{0};
  std::memcpy(block.data(), &tail_[offset - written_bytes_], block.size());
  return block.size();
}

Status BufferedFile::Truncate(uint64_t bytes) {
  uint64_t kept_bytes = 0;
  {
    const MutexLock lock(&mutex_);
    kept_bytes = std::min(bytes, written_bytes_);
  }
  RETURN_IF_ERROR(file_->Truncate(kept_bytes));
  const MutexLock lock(&mutex_);
  written_bytes_ = kept_bytes;
  tail_.resize(bytes - kept_bytes);
  return Status::Ok();
}

}  // namespace clustor
