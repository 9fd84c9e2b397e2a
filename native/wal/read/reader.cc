#include "wal/read/reader.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "wal/format/frame_reader.h"
#include "wal/read/read_output.h"
#include "wal/read/step_reader.h"

namespace clustor {

namespace {

// So much is read at once, and is still in the processor's cache when it is verified.
constexpr size_t kDirectBytesMax = 256 << 10;

// Whether a step wants so little of its encrypted block that chunks cost less than the whole.
bool IsShort(const ReadStep& step, const BlockHeader& header) {
  return step.last_index - step.first_index < header.entry_count / 2;
}

// The chunks from the one that holds the entry on.
template <typename Chunk>
std::span<const Chunk> ChunksFrom(std::span<const Chunk> chunks, uint64_t index) {
  while (chunks.size() > 1 && chunks[1].first_index <= index) chunks = chunks.subspan(1);
  return chunks;
}

// Carries out one read.
class EntryReader {
 public:
  EntryReader(const void* log, const Catalog& catalog, ResumeCache* cache, ChunkTagCache* tags,
              StepReader* blocks, ReadOutput* output)
      : log_(log),
        catalog_(catalog),
        cache_(cache),
        tags_(tags),
        blocks_(blocks),
        output_(output) {}

  Status Run(const std::vector<ReadStep>& steps);

 private:
  Status ReadBlock(const ReadStep& step);
  Status ReadUnencrypted(const ReadStep& step);
  Status ReadEncrypted(const ReadStep& step);
  Status ReadWhole(const ReadStep& step);
  void TagChunks(const ReadStep& step, const BlockView& block);
  size_t CountDirectChunks(const ReadStep& step, std::span<const BlockChunk> chunks) const;
  Status FetchDirectly(const ReadStep& step, std::span<const BlockChunk> chunks);
  Status Resume(const ReadStep& step);
  Status AddFetched(const ReadStep& step, const StatusOr<std::span<const std::byte>>& frames);
  Status AddFrames(const ReadStep& step, std::span<const std::byte>* frames);
  void Keep(const ReadStep& step, FrameCursor cursor);
  ResumePoint PointIn(const ReadStep& step) const {
    return {next_index_, step.offset, step.segment_seq, log_};
  }
  bool IsDone(const ReadStep& step) const { return is_full_ || next_index_ > step.last_index; }
  // Frames that are left although the read goes on were dropped by a truncation.
  bool HasStoppedIn(std::span<const std::byte> rest) const {
    return !rest.empty() && (is_full_ || next_index_ > last_index_);
  }

  const void* const log_;
  const Catalog& catalog_;
  ResumeCache* const cache_;
  ChunkTagCache* const tags_;
  StepReader* const blocks_;
  ReadOutput* const output_;
  uint64_t next_index_ = 0;
  uint64_t last_index_ = 0;
  bool is_full_ = false;
  bool is_successor_ = false;  // An earlier read has stopped where this one begins.
};

Status EntryReader::Run(const std::vector<ReadStep>& steps) {
  next_index_ = steps.front().first_index;
  last_index_ = steps.back().last_index;
  RETURN_IF_ERROR(Resume(steps.front()));
  for (const ReadStep& step : steps) {
    if (!IsDone(step)) RETURN_IF_ERROR(ReadBlock(step));
  }
  return Status::Ok();
}

Status EntryReader::Resume(const ReadStep& step) {
  std::optional<FrameCursor> cursor = cache_->Take(PointIn(step));
  is_successor_ = cursor.has_value();
  if (!cursor || cursor->frames == nullptr) return Status::Ok();
  std::span<const std::byte> rest = cursor->frames->frames.subspan(cursor->offset);
  RETURN_IF_ERROR(AddFrames(step, &rest));
  if (!HasStoppedIn(rest)) return Status::Ok();
  cursor->offset = cursor->frames->frames.size() - rest.size();
  Keep(step, std::move(*cursor));
  return Status::Ok();
}

Status EntryReader::ReadBlock(const ReadStep& step) {
  RETURN_IF_ERROR(step.dek_epoch == 0 ? ReadUnencrypted(step) : ReadEncrypted(step));
  return IsDone(step) ? Status::Ok() : blocks_->Corrupt(step, "an entry is missing");
}

Status EntryReader::ReadUnencrypted(const ReadStep& step) {
  const std::vector<BlockChunk> all = catalog_.ChunksOf(step);
  if (all.empty()) return ReadWhole(step);
  std::span<const BlockChunk> chunks = ChunksFrom<BlockChunk>(all, next_index_);
  while (!chunks.empty() && !IsDone(step)) {
    const size_t direct_count = CountDirectChunks(step, chunks);
    RETURN_IF_ERROR(direct_count > 0 ? FetchDirectly(step, chunks.first(direct_count))
                                     : AddFetched(step, blocks_->ReadChunk(step, chunks.front())));
    chunks = chunks.subspan(std::max<size_t>(direct_count, 1));
  }
  return Status::Ok();
}

Status EntryReader::ReadEncrypted(const ReadStep& step) {
  const std::shared_ptr<const ChunkTags> tags =
      tags_ == nullptr ? nullptr : tags_->Find({log_, step.segment_seq, step.offset});
  if (tags == nullptr || !IsShort(step, tags->header())) return ReadWhole(step);
  for (const TaggedChunk& chunk : ChunksFrom(tags->chunks(), next_index_)) {
    if (IsDone(step)) break;
    RETURN_IF_ERROR(AddFetched(step, blocks_->ReadChunk(step, *tags, chunk)));
  }
  return Status::Ok();
}

Status EntryReader::ReadWhole(const ReadStep& step) {
  BlockView block;
  RETURN_IF_ERROR(blocks_->Read(step, &block));
  if (step.dek_epoch != 0 && tags_ != nullptr) TagChunks(step, block);
  return AddFetched(step, block.frames);
}

// A read from the start of a block is most often part of a sequence, which needs no tags.
void EntryReader::TagChunks(const ReadStep& step, const BlockView& block) {
  if (next_index_ == block.header.first_index || !IsShort(step, block.header)) return;
  // The system may have to open a file for the random key.
  if (blocks_->avoids_waits()) return;
  StatusOr<std::shared_ptr<const ChunkTags>> tags =
      ChunkTags::Create(block.header, block.plaintext);
  // Without tags, the next read takes the whole block again.
  if (!tags.ok() || *tags == nullptr) return;
  tags_->Forget(log_, catalog_.SegmentFrom(0));
  tags_->Put({log_, step.segment_seq, step.offset}, std::move(*tags));
}

// How many chunks can be read straight into the output: those that are returned whole and as they
// are stored, and that follow a frame of their block there.
size_t EntryReader::CountDirectChunks(const ReadStep& step,
                                      std::span<const BlockChunk> chunks) const {
  const bool follows = next_index_ > step.first_index && next_index_ == chunks.front().first_index;
  if (!follows || !step.form.IsPlain()) return 0;
  const size_t bytes_max = std::min(output_->room().size(), kDirectBytesMax);
  size_t count = 0;
  while (count + 1 < chunks.size() && chunks[count + 1].first_index <= step.last_index + 1 &&
         chunks[count].end - chunks.front().begin <= bytes_max) {
    ++count;
  }
  return count;
}

Status EntryReader::FetchDirectly(const ReadStep& step, std::span<const BlockChunk> chunks) {
  const std::span<std::byte> into = output_->room().first(chunks.back().end - chunks.front().begin);
  RETURN_IF_ERROR(blocks_->ReadChunksInto(step, chunks, into));
  std::span<const std::byte> frames = into;
  return AddFrames(step, &frames);
}

// Adds the entries of the chunk or block that was read last.
Status EntryReader::AddFetched(const ReadStep& step,
                               const StatusOr<std::span<const std::byte>>& frames) {
  if (!frames.ok()) return frames.status();
  std::span<const std::byte> rest = *frames;
  RETURN_IF_ERROR(AddFrames(step, &rest));
  if (HasStoppedIn(rest)) Keep(step, {blocks_->TakeFrames(), frames->size() - rest.size()});
  return Status::Ok();
}

void EntryReader::Keep(const ReadStep& step, FrameCursor cursor) {
  const Successor successor =
      is_full_ || is_successor_ ? Successor::kExpected : Successor::kPossible;
  cache_->Put(PointIn(step), std::move(cursor), successor);
}

// Leaves in *frames those that follow the last one added.
Status EntryReader::AddFrames(const ReadStep& step, std::span<const std::byte>* frames) {
  // Entries before the first wanted one are passed over. The read may have them already, if it has
  // resumed in a chunk and goes on with the whole block.
  const uint64_t first_wanted = next_index_;
  FrameReader reader(*frames);
  while (!reader.AtEnd() && !IsDone(step)) {
    FrameView frame;
    const char* why = reader.Next(&frame);
    if (why != nullptr) return blocks_->Corrupt(step, why);
    const bool is_before =
        frame.is_state() || (next_index_ == first_wanted && frame.index() < first_wanted);
    if (!is_before) {
      if (frame.index() != next_index_) return blocks_->Corrupt(step, "an entry is missing");
      is_full_ = !output_->HasRoomFor(frame.bytes.size());
      if (is_full_) break;
      RETURN_IF_ERROR(output_->Add(frame));
      ++next_index_;
    }
    *frames = frames->subspan(frame.bytes.size());
  }
  return Status::Ok();
}

}  // namespace

StatusOr<FrameRead> LogReader::Read(uint64_t first_index, uint64_t last_index, uint64_t bytes_max,
                                    std::span<std::byte> memory) {
  if (is_closed_) return Status(StatusCode::kClosed, "the log is closed");
  StatusOr<std::vector<ReadStep>> steps = catalog_.Plan(first_index, last_index, bytes_max);
  if (!steps.ok()) return steps.status();
  StepReader blocks(env_, paths_, keys_);
  ReadOutput output(bytes_max, memory);
  const Status read = EntryReader(this, catalog_, cache_, tags_, &blocks, &output).Run(*steps);
  if (read.ok() && first_index == last_index) {
    KeepFile(steps->front().segment_seq, blocks.TakeFile());
  }
  if (is_closed_) Forget();
  if (read.ok()) {
    FrameRead result = output.Take();
    const uint64_t count = result.range.byte_lengths.size();
    mean_frame_bytes_.store((result.frames.size() + count - 1) / count, std::memory_order_relaxed);
    return result;
  }
  // A kept file must not hide the failure from the next read.
  files_->Forget(this);
  // The segment was removed after planning; its file is gone, or another segment by now.
  if (catalog_.first_index() > first_index) {
    RETURN_IF_ERROR(catalog_.Plan(first_index, last_index, bytes_max).status());
  }
  RETURN_IF_ERROR(catalog_.CheckRetained(steps->front().segment_seq));
  return read;
}

std::optional<FrameRead> LogReader::ReadIfCached(uint64_t index) {
  Keeping keeping = Keeping::kUnasked;
  keeping_.compare_exchange_strong(keeping, Keeping::kWanted);
  if (keeping != Keeping::kWanted || is_closed_) return std::nullopt;
  const StatusOr<std::vector<ReadStep>> steps = catalog_.Plan(index, index, 0);
  if (!steps.ok()) return std::nullopt;
  StepReader blocks(env_, paths_, keys_);
  blocks.AvoidWaits(files_, this);
  ReadOutput output(0, {});
  const Status read = EntryReader(this, catalog_, cache_, tags_, &blocks, &output).Run(*steps);
  if (is_closed_) cache_->Forget(this);
  if (!read.ok()) return std::nullopt;
  return output.Take();
}

void LogReader::KeepFile(uint64_t segment_seq, std::unique_ptr<File> file) {
  if (file == nullptr || keeping_ != Keeping::kWanted) return;
  std::byte probe[1];
  if (file->ReadIfCached(0, probe) == CachedRead::kUnknown) {
    keeping_ = Keeping::kUseless;
    return;
  }
  files_->Put(this, segment_seq, std::move(file), env_->MonotonicNs());
  // The segment may have been removed during the read.
  CloseRemovedFiles();
}

void LogReader::CloseRemovedFiles() { files_->Forget(this, catalog_.SegmentFrom(0)); }

uint64_t LogReader::EstimateBytes(uint64_t entry_count, uint64_t bytes_max) const {
  const uint64_t frame_bytes = mean_frame_bytes_.load(std::memory_order_relaxed);
  if (frame_bytes == 0) return 0;
  return entry_count > bytes_max / frame_bytes ? bytes_max : entry_count * frame_bytes;
}

void LogReader::Close() {
  is_closed_ = true;
  Forget();
}

void LogReader::Forget() {
  cache_->Forget(this);
  files_->Forget(this);
  if (tags_ != nullptr) tags_->Forget(this);
}

}  // namespace clustor
