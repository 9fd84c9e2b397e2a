#include "wal/read/step_reader.h"

#include <algorithm>
#include <array>
#include <string>
#include <utility>

#include "base/coding.h"

namespace clustor {

namespace {

// Holds the chunk of any entry of up to 64 KiB.
constexpr uint32_t kPromptBytesMax = 128 << 10;

Status WouldWait() { return Status(StatusCode::kLocked, "the read would wait"); }

}  // namespace

Status StepReader::Read(const ReadStep& step, BlockView* block) {
  const StatusOr<std::span<std::byte>> bytes = ReadBytes(step, 0, step.bytes);
  if (!bytes.ok()) return bytes.status();
  const char* why = CheckBlock(*bytes, block);
  if (why != nullptr) return Corrupt(step, why);
  if (block->header.segment_seq != step.segment_seq) {
    return Corrupt(step, "the block belongs to another segment");
  }
  if (block->checksum != step.checksum) {
    return Corrupt(step, "the block is valid, but not the one that the log wrote there");
  }
  const StatusOr<const char*> content = opener_->OpenInto(block, bytes->subspan(kBlockHeaderBytes));
  frames_ = block->frames;
  return FramesIfValid(step, content).status();
}

Status StepReader::ReadChunksInto(const ReadStep& step, std::span<const BlockChunk> chunks,
                                  std::span<std::byte> into) {
  RETURN_IF_ERROR(ReadFully(step, chunks.front().begin, into));
  for (const BlockChunk& chunk : chunks) {
    // The checksum resumes up to 15 bytes before the chunk, inside the previous frame.
    const std::byte* const end = into.data() + (chunk.end - chunks.front().begin);
    if (!ChunkVerifies(chunk, {end - (chunk.end - chunk.read_offset()), end})) {
      return Corrupt(step, "the checksum of a block does not hold");
    }
  }
  return Status::Ok();
}

std::shared_ptr<const VerifiedFrames> StepReader::TakeFrames() {
  Slab memory =
      opener_->form().IsPlain() ? std::exchange(block_bytes_, Slab()) : opener_->TakeDecoded();
  return std::make_shared<VerifiedFrames>(VerifiedFrames{std::move(memory), frames_, file_offset_});
}

StatusOr<std::span<const std::byte>> StepReader::ReadChunk(const ReadStep& step,
                                                           const BlockChunk& chunk) {
  // The checksum that is stored behind the last chunk is read and compared with it.
  const bool is_last = chunk.end + kBlockChecksumBytes == step.bytes;
  const StatusOr<std::span<std::byte>> bytes =
      ReadBytes(step, chunk.read_offset(), is_last ? step.bytes : chunk.end);
  if (!bytes.ok()) return bytes.status();
  const std::span<const std::byte> covered = bytes->first(chunk.end - chunk.read_offset());
  if (!ChunkVerifies(chunk, covered) ||
      (is_last && Load32(bytes->data() + covered.size()) != chunk.checksum)) {
    return Corrupt(step, "the checksum of a block does not hold");
  }
  const size_t frames_begin = std::max<size_t>(chunk.begin, kBlockHeaderBytes);
  return FramesIfValid(
      step, opener_->Decode(covered.subspan(frames_begin - chunk.read_offset()), &frames_));
}

StatusOr<std::span<const std::byte>> StepReader::ReadChunk(const ReadStep& step,
                                                           const ChunkTags& tags,
                                                           const TaggedChunk& chunk) {
  const StatusOr<std::span<std::byte>> bytes =
      ReadBytes(step, kBlockHeaderBytes + chunk.begin, kBlockHeaderBytes + chunk.end);
  if (!bytes.ok()) return bytes.status();
  return FramesIfValid(step, opener_->OpenChunk(tags, chunk, *bytes, &frames_));
}

// content is what the opener has said of frames_.
StatusOr<std::span<const std::byte>> StepReader::FramesIfValid(
    const ReadStep& step, const StatusOr<const char*>& content) const {
  if (!content.ok()) return content.status();
  if (*content != nullptr) return Corrupt(step, *content);
  return frames_;
}

// begin and end are positions in the block.
StatusOr<std::span<std::byte>> StepReader::ReadBytes(const ReadStep& step, uint32_t begin,
                                                     uint32_t end) {
  if (avoids_waits() && end - begin > kPromptBytesMax) return WouldWait();
  if (!block_bytes_.Grow(end - begin)) return OutOfMemory(end - begin);
  const std::span<std::byte> bytes = block_bytes_.mutable_span().first(end - begin);
  file_offset_ = step.offset + begin;
  RETURN_IF_ERROR(ReadFully(step, begin, bytes));
  return bytes;
}

Status StepReader::ReadFully(const ReadStep& step, uint32_t begin, std::span<std::byte> into) {
  RETURN_IF_ERROR(OpenSegment(step));
  const StatusOr<size_t> got = ReadAt(step, step.offset + begin, into);
  if (!got.ok()) return got.status();
  return *got == into.size() ? Status::Ok() : Corrupt(step, "the file ends early");
}

StatusOr<size_t> StepReader::ReadAt(const ReadStep& step, uint64_t offset,
                                    std::span<std::byte> into) {
  if (!avoids_waits()) return file_->ReadAt(offset, into);
  if (!kept_files_->ReadIfCached(log_, step.segment_seq, offset, into, env_->MonotonicNs())) {
    return WouldWait();
  }
  return into.size();
}

Status StepReader::Corrupt(const ReadStep& step, const char* why) const {
  StatusDetails details;
  details.path = paths_.Segment(step.segment_seq);
  details.segment = static_cast<int64_t>(step.segment_seq);
  details.offset = static_cast<int64_t>(step.offset);
  details.first_index = static_cast<int64_t>(step.first_index);
  details.last_index = static_cast<int64_t>(step.last_index);
  details.message = "entries " + std::to_string(step.first_index) + " to " +
                    std::to_string(step.last_index) + " no longer verify in " + details.path +
                    " at offset " + std::to_string(step.offset) + ": " + why;
  return Status(StatusCode::kLogCorrupt, std::move(details));
}

Status StepReader::OpenSegment(const ReadStep& step) {
  if (open_segment_ == step.segment_seq) return Status::Ok();
  open_segment_.reset();
  file_.reset();
  if (!avoids_waits()) {
    StatusOr<std::unique_ptr<File>> file =
        env_->OpenFile(paths_.Segment(step.segment_seq), OpenMode::kReadOnly);
    if (!file.ok()) return file.status();
    file_ = std::move(*file);
  }
  RETURN_IF_ERROR(MakeOpener(step));
  open_segment_ = step.segment_seq;
  return Status::Ok();
}

// Only an encrypted segment makes it necessary to read the header again.
Status StepReader::MakeOpener(const ReadStep& step) {
  SegmentHeader header;
  header.encoding = step.form.json ? kEncodingJson : kEncodingBinary;
  header.merkle_leaves = step.form.merkle_leaves;
  std::unique_ptr<SegmentCipher> cipher;
  if (step.dek_epoch != 0) {
    std::array<std::byte, kSegmentHeaderBytes> bytes{};
    const StatusOr<size_t> got = ReadAt(step, 0, bytes);
    if (!got.ok()) return got.status();
    StatusOr<SegmentHeader> decoded = DecodeSegmentHeader(bytes);
    if (!decoded.ok() || decoded->dek_epoch != step.dek_epoch ||
        decoded->segment_seq != step.segment_seq || decoded->salt != step.salt) {
      return Corrupt(step, "the header of the segment is not the one it was opened with");
    }
    header = std::move(*decoded);
    StatusOr<std::unique_ptr<SegmentCipher>> made =
        SegmentCipher::Create(header, keys_ == nullptr ? nullptr : keys_->Get());
    if (!made.ok()) return made.status();
    cipher = std::move(*made);
  }
  opener_.emplace(header, std::move(cipher));
  return Status::Ok();
}

}  // namespace clustor
