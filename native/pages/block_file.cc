#include "pages/block_file.h"

#include <algorithm>
#include <array>
#include <utility>

#include "base/coding.h"
#include "base/crc32c.h"
#include "crypto/hash.h"

namespace clustor {
namespace {

// The file shrinks by at least this, and by at least an eighth, so that it rarely needs a call.
constexpr uint64_t kShrinkBytesMin = 128 * 1024;

GcmIv IvOf(uint64_t number) {
  GcmIv iv{};
  Store64(iv.data(), number);
  return iv;
}

}  // namespace

StatusOr<std::shared_ptr<BlockFile>> BlockFile::CreateBeside(Env* env, const std::string& database,
                                                             Secrecy secrecy) {
  std::array<std::byte, 8> random;
  RETURN_IF_ERROR(env->RandomBytes(random));
  const std::string path = database + kTemporarySuffix + std::to_string(Load64(random.data()));
  StatusOr<std::unique_ptr<File>> file = env->OpenFile(path, OpenMode::kTruncate);
  RETURN_IF_ERROR(file.status());
  RETURN_IF_ERROR(env->RemoveFile(path));
  return Create(env, std::move(*file), secrecy);
}

StatusOr<std::shared_ptr<BlockFile>> BlockFile::Create(Env* env, std::unique_ptr<File> file,
                                                       Secrecy secrecy) {
  if (secrecy == Secrecy::kReadable) {
    return std::make_shared<BlockFile>(std::move(file), std::nullopt);
  }
  std::array<std::byte, kKeyBytes> key;
  RETURN_IF_ERROR(env->RandomBytes(key));
  StatusOr<AesGcm> cipher = AesGcm::Create(key);
  ZeroSecret(key);
  RETURN_IF_ERROR(cipher.status());
  return std::make_shared<BlockFile>(std::move(file), std::move(*cipher));
}

StatusOr<uint32_t> BlockFile::Add(ConstPage block) {
  const MutexLock lock(&mutex_);
  AwaitShrinking();
  block_bytes_ = block.size();
  Block added;
  if (cipher_) {
    buffer_.assign(block.begin(), block.end());
    added.number = ++write_count_;
    const StatusOr<GcmTag> tag = cipher_->Seal(IvOf(added.number), {}, buffer_);
    RETURN_IF_ERROR(tag.status());
    added.tag = *tag;
    block = buffer_;
  } else {
    added.number = Crc32c(block);
  }
  if (free_indexes_.empty()) {
    free_indexes_.push_back(static_cast<uint32_t>(blocks_.size()));
    blocks_.emplace_back();
  }
  const uint32_t index = free_indexes_.back();
  const StatusOr<uint32_t> slot = Store(index, block);
  RETURN_IF_ERROR(slot.status());
  free_indexes_.pop_back();
  added.slot = *slot;
  blocks_[index] = added;
  return index;
}

// The file is read without the mutex, so the block may move meanwhile. It never moves back.
Status BlockFile::Read(uint32_t index, Page block) {
  size_t byte_count = 0;
  for (uint32_t slot = kFree;;) {
    {
      const MutexLock lock(&mutex_);
      const Block& known = blocks_[index];
      if (std::exchange(slot, known.slot) == known.slot) {
        const StatusOr<bool> is_intact =
            cipher_ ? cipher_->Open(IvOf(known.number), {}, block, known.tag, block)
                    : known.number == Crc32c(block);
        RETURN_IF_ERROR(is_intact.status());
        if (byte_count == block.size() && *is_intact) return Status::Ok();
        return DamagedFile("", "a page in a temporary file does not match its checksum");
      }
    }
    const StatusOr<size_t> bytes = file_.ReadAt(uint64_t{slot} * block.size(), block);
    RETURN_IF_ERROR(bytes.status());
    byte_count = *bytes;
  }
}

void BlockFile::Remove(uint32_t index) {
  const MutexLock lock(&mutex_);
  free_indexes_.push_back(index);
  FreeSlot(blocks_[index].slot);
  Shrink(std::max(kShrinkBytesMin, file_bytes_ / 8));
}

void BlockFile::Compact() {
  while (MoveLastBlock()) continue;
  const MutexLock lock(&mutex_);
  Shrink(1);
}

uint64_t BlockFile::Bytes() {
  const MutexLock lock(&mutex_);
  return file_bytes_;
}

StatusOr<uint32_t> BlockFile::Store(uint32_t index, ConstPage stored) {
  const bool is_new = !HasFreeSlot();
  const uint32_t slot = is_new ? static_cast<uint32_t>(slots_.size()) : free_slots_.back();
  RETURN_IF_ERROR(file_.WriteAt(slot * block_bytes_, stored));
  if (is_new) {
    slots_.push_back(index);
  } else {
    slots_[slot] = index;
    free_slots_.pop_back();
  }
  file_bytes_ = std::max<uint64_t>(file_bytes_, slots_.size() * block_bytes_);
  return slot;
}

bool BlockFile::HasFreeSlot() {
  while (!free_slots_.empty() && free_slots_.back() >= slots_.size()) free_slots_.pop_back();
  return !free_slots_.empty();
}

void BlockFile::FreeSlot(uint32_t slot) {
  slots_[slot] = kFree;
  free_slots_.push_back(slot);
  while (!slots_.empty() && slots_.back() == kFree) slots_.pop_back();
}

// A damaged block is moved as it is, and fails its check when it is read.
bool BlockFile::MoveLastBlock() {
  const MutexLock lock(&mutex_);
  AwaitShrinking();
  if (!HasFreeSlot()) return false;
  const uint32_t index = slots_.back();
  buffer_.resize(block_bytes_);
  if (!file_.ReadAt(blocks_[index].slot * block_bytes_, buffer_).ok()) return false;
  const StatusOr<uint32_t> slot = Store(index, buffer_);
  if (slot.ok()) FreeSlot(std::exchange(blocks_[index].slot, *slot));
  return slot.ok();
}

// Freeing a gigabyte takes the system up to a second, for which the event loop must not wait.
void BlockFile::Shrink(uint64_t unused_bytes_min) {
  while (!is_shrinking_ && file_bytes_ - slots_.size() * block_bytes_ >= unused_bytes_min) {
    const uint64_t bytes = slots_.size() * block_bytes_;
    is_shrinking_ = true;
    mutex_.Unlock();
    const Status status = file_.Truncate(bytes);
    mutex_.Lock();
    is_shrinking_ = false;
    shrunk_.Broadcast();
    if (!status.ok()) return;
    file_bytes_ = bytes;
  }
}

void BlockFile::AwaitShrinking() {
  while (is_shrinking_) shrunk_.Wait(&mutex_);
}

}  // namespace clustor
