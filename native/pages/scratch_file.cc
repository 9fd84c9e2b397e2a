#include "pages/scratch_file.h"

#include <algorithm>
#include <cstring>
#include <utility>

namespace clustor {

StatusOr<size_t> ScratchFile::ReadAt(uint64_t offset, std::span<std::byte> into) {
  const MutexLock lock(&mutex_);
  const size_t present = offset < bytes_ ? std::min<uint64_t>(into.size(), bytes_ - offset) : 0;
  for (size_t done = 0; done < present;) {
    const size_t start = (offset + done) % kBlockBytes;
    const size_t count = std::min(present - done, kBlockBytes - start);
    const StatusOr<std::byte*> block = ForReading((offset + done) / kBlockBytes);
    RETURN_IF_ERROR(block.status());
    std::memcpy(&into[done], *block + start, count);
    done += count;
  }
  std::ranges::fill(into.subspan(present), std::byte{0});
  return present;
}

Status ScratchFile::WriteAt(uint64_t offset, std::span<const std::byte> bytes) {
  const MutexLock lock(&mutex_);
  for (size_t done = 0; done < bytes.size();) {
    const size_t start = (offset + done) % kBlockBytes;
    const size_t count = std::min(bytes.size() - done, kBlockBytes - start);
    const StatusOr<std::byte*> block = ForWriting((offset + done) / kBlockBytes);
    RETURN_IF_ERROR(block.status());
    std::memcpy(*block + start, &bytes[done], count);
    done += count;
  }
  bytes_ = std::max(bytes_, offset + bytes.size());
  return Status::Ok();
}

void ScratchFile::Truncate(uint64_t bytes) {
  const MutexLock lock(&mutex_);
  bytes_ = std::min(bytes_, bytes);
}

uint64_t ScratchFile::Bytes() {
  const MutexLock lock(&mutex_);
  return bytes_;
}

StatusOr<std::byte*> ScratchFile::ForReading(uint64_t number) {
  if (number < memory_blocks_max_) return InMemory(number);
  const size_t position = number - memory_blocks_max_;
  return Load(position, position == written_.position ? &written_ : &read_);
}

StatusOr<std::byte*> ScratchFile::ForWriting(uint64_t number) {
  if (number < memory_blocks_max_) return InMemory(number);
  const size_t position = number - memory_blocks_max_;
  if (position != written_.position) RETURN_IF_ERROR(WriteBack());
  if (position == read_.position) read_.position = kNone;
  return Load(position, &written_);
}

std::byte* ScratchFile::InMemory(uint64_t number) {
  while (memory_.size() <= number) memory_.push_back(std::make_unique<Block>());
  return memory_[number]->data();
}

StatusOr<std::byte*> ScratchFile::Load(size_t position, Cached* cached) {
  if (position == cached->position) return cached->block->data();
  if (cached->block == nullptr) cached->block = std::make_unique<Block>();
  cached->position = kNone;
  if (position < indexes_.size() && indexes_[position] != kNone) {
    RETURN_IF_ERROR(file_->Read(indexes_[position], *cached->block));
  } else {
    cached->block->fill(std::byte{0});
  }
  cached->position = position;
  return cached->block->data();
}

Status ScratchFile::WriteBack() {
  if (written_.position == kNone) return Status::Ok();
  if (file_ == nullptr) {
    StatusOr<std::shared_ptr<BlockFile>> opened = open_();
    RETURN_IF_ERROR(opened.status());
    file_ = std::move(*opened);
  }
  if (indexes_.size() <= written_.position) indexes_.resize(written_.position + 1, kNone);
  const uint32_t old_index = std::exchange(indexes_[written_.position], kNone);
  if (old_index != kNone) file_->Remove(old_index);
  const StatusOr<uint32_t> index = file_->Add(*written_.block);
  RETURN_IF_ERROR(index.status());
  indexes_[written_.position] = *index;
  return Status::Ok();
}

}  // namespace clustor
