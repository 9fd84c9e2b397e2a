#include "wal/write/segment_tail.h"

#include <algorithm>
#include <array>
#include <utility>

#include "base/coding.h"
#include "base/planted_bug.h"
#include "wal/store/zero_file.h"
#include "wal/types.h"
#include "wal/write/block_builder.h"

namespace clustor {

namespace {

// Starting the device costs some 40 microseconds of this thread.
constexpr uint64_t kStepBytes = 2 << 20;
// Steps end where pages do: none is written twice.
constexpr uint64_t kPageBytes = 4096;
constexpr uint64_t kFillBytes = 256 << 10;

// Completes the block and writes it at `offset`. A large block goes in steps, and the device works
// at one while the next is copied and the checksum made. On failure any part may have been written.
Status WriteBlock(File* file, uint64_t offset, BuiltBlock* block) {
  uint64_t from = 0;
  while (block->covered_bytes() - from >= kStepBytes) {
    const uint64_t to = (offset + from + kStepBytes) / kPageBytes * kPageBytes - offset;
    RETURN_IF_ERROR(file->WritePiecesAt(offset + from, block->bytes.Slice(from, to - from)));
    RETURN_IF_ERROR(file->StartWriteback(offset + from, to - from));
    block->Cover(to);
    from = to;
  }
  block->Complete();
  return file->WritePiecesAt(offset + from, block->bytes.Slice(from, block->bytes.bytes() - from));
}

}  // namespace

SegmentTail::SegmentTail(Env* env, LogPaths paths, SegmentHeader pattern, SpareStore* spares)
    : env_(env), paths_(std::move(paths)), spares_(spares), pattern_(std::move(pattern)) {}

void SegmentTail::Adopt(std::unique_ptr<File> file, const SegmentHeader& header, uint64_t offset) {
  file_ = std::move(file);
  header_ = header;
  offset_ = offset;
  hole_offset_.reset();
  mac_.reset();
  sealed_ = false;
}

bool SegmentTail::HasRoom(uint64_t block_bytes) const {
  return file_ != nullptr && !sealed_ && offset_ + block_bytes <= header_.blocks_end();
}

void SegmentTail::ChangeKeys(const SegmentHeader& pattern) {
  pattern_.cipher = pattern.cipher;
  pattern_.dek_epoch = pattern.dek_epoch;
  pattern_.dek_check = pattern.dek_check;
  pattern_.mac_epoch = pattern.mac_epoch;
  pattern_.mac_check = pattern.mac_check;
}

Status SegmentTail::Rotate(const SegmentStart& start, bool* late) {
  StatusOr<Spare> spare = spares_->Take(late);
  if (!spare.ok()) return spare.status();
  return Become(std::move(*spare), start);
}

Status SegmentTail::RotateIntoHeadroom(const SegmentStart& start) {
  Spare headroom = spares_->TakeHeadroom();
  if (headroom.file == nullptr) {
    return Status(StatusCode::kDiskFull, "the headroom of the log is used up as well");
  }
  return Become(std::move(headroom), start);
}

Status SegmentTail::Become(Spare spare, const SegmentStart& start) {
  SegmentHeader header = pattern_;
  header.segment_seq = header_.segment_seq + 1;
  header.base_index = start.base_index;
  header.first_block = start.after.block + 1;
  header.previous_checksum = start.after.checksum;
  header.created_ms = env_->WallClockMs();
  header.segment_bytes = spare.marker.file_bytes;
  header.recycled = spare.marker.recycled;
  header.headroom = spare.path == paths_.Headroom();
  Status installed = Seal();
  if (installed.ok()) installed = env_->RandomBytes(header.salt);
  if (installed.ok()) installed = Install(&spare, header, start.name);
  if (!installed.ok()) {
    if (spare.file != nullptr) spares_->Return(std::move(spare));
    return installed;
  }
  spares_->Used();
  Adopt(std::move(spare.file), header, kSegmentHeaderBytes);
  return Status::Ok();
}

// The trailer is durable before the next segment exists: a segment that has a successor and should
// have a trailer has one.
Status SegmentTail::Seal() {
  if (mac_ == nullptr) return Status::Ok();
  const StatusOr<SegmentTrailer> trailer = mac_->Finish();
  if (!trailer.ok()) return trailer.status();
  std::array<std::byte, kTrailerPageBytes> page;
  EncodeTrailer(*trailer, page);
  sealed_ = true;
  RETURN_IF_ERROR(file_->WriteAt(header_.blocks_end(), page));
  const Status synced = file_->SyncData();
  return synced.ok() ? synced : Poisoned(synced);
}

Status SegmentTail::Install(Spare* spare, const SegmentHeader& header, SegmentName name) {
  std::array<std::byte, kSegmentHeaderBytes> bytes;
  EncodeSegmentHeader(header, bytes);
  RETURN_IF_ERROR(spare->file->WriteAt(0, bytes));
  const std::string path = name == SegmentName::kStaged ? paths_.Rewrite(header.segment_seq)
                                                        : paths_.Segment(header.segment_seq);
  RETURN_IF_ERROR(env_->RenameFile(spare->path, path));
  if (IsPlanted(PlantedBug::kSkipDirectorySync)) return Status::Ok();
  const Status synced = env_->SyncDirectory(paths_.wal);
  if (synced.ok()) return Status::Ok();
  // Whether the name is durable is not known. Under its old name the file is no part of the log, so
  // a later attempt starts over with a rename and a sync of its own.
  const Status undone = env_->RenameFile(path, spare->path);
  if (undone.ok()) return synced;
  spare->file = nullptr;
  return Poisoned(undone);
}

Status SegmentTail::Write(BuiltBlock* block) { return WriteBlock(file_.get(), offset_, block); }

Status SegmentTail::ReleaseEnd(uint64_t kept_bytes) {
  const uint64_t from = AlignUp(offset_ + kept_bytes, kPageBytes);
  if (file_ == nullptr || from >= header_.blocks_end()) return Status::Ok();
  return file_->Deallocate(from, header_.blocks_end() - from);
}

void SegmentTail::ExpectHole(uint64_t kept_bytes) { hole_offset_ = offset_ + kept_bytes; }

void SegmentTail::Fill(uint64_t bytes) {
  // Never the page of a durable block.
  const uint64_t from = AlignUp(offset_, kPageBytes);
  const uint64_t to = std::min(AlignUp(offset_ + bytes, kPageBytes), header_.blocks_end());
  const Status written = WriteZeros(file_.get(), from, to);
  if (written.ok() && hole_offset_) hole_offset_ = std::max(*hole_offset_, to);
}

void SegmentTail::FillAhead(uint64_t block_bytes) {
  // A long block allocates enough by itself.
  if (block_bytes < kFillBytes && block_bytes > AllocatedRoomBytes()) Fill(kFillBytes);
}

uint64_t SegmentTail::AllocatedRoomBytes() const {
  const uint64_t end = std::min(hole_offset_.value_or(UINT64_MAX), header_.blocks_end());
  return end - std::min(end, offset_);
}

Status SegmentTail::Rollback(uint64_t block_bytes) {
  if (IsPlanted(PlantedBug::kSkipRollback)) return Status::Ok();
  RETURN_IF_ERROR(EraseFailedWrite(file_.get(), offset_, offset_ + block_bytes));
  return file_->SyncData();
}

}  // namespace clustor
