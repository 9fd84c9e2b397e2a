// StepReader: reads the blocks of durable entries back, one step of a catalog's plan at a time.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <utility>

#include "base/slab.h"
#include "base/status.h"
#include "crypto/key_ring.h"
#include "os/env.h"
#include "wal/read/block_reader.h"
#include "wal/read/kept_files.h"
#include "wal/store/catalog.h"
#include "wal/store/paths.h"

namespace clustor {

// The binary frames of a block or a chunk whose checksum holds, with their memory.
struct VerifiedFrames {
  Slab memory;
  std::span<const std::byte> frames;
  uint64_t file_offset = 0;  // Where they were read in their segment.
};

class StepReader {
 public:
  // All outlive the reader. Null keys: for logs without encryption.
  StepReader(Env* env, const LogPaths& paths, const KeyHolder* keys)
      : env_(env), paths_(paths), keys_(keys) {}

  // From now on it opens no file, and fails with kLocked where it would wait for the disk or take
  // long. It reads only what the system has cached of the log's kept files.
  void AvoidWaits(KeptFiles* files, const void* log) {
    kept_files_ = files;
    log_ = log;
  }
  bool avoids_waits() const { return kept_files_ != nullptr; }

  // Reads the block of a step, and verifies it against the catalog's checksum. What block->frames
  // and the like point to is valid until the next call. Errors: kLogCorrupt with place and indexes;
  // failed reads, kIo with ENOENT when the segment is gone; kKeyUnknownEpoch, kKeyWrong,
  // kCryptoUnavailable, kOutOfMemory.
  Status Read(const ReadStep& step, BlockView* block);
  // As Read, for the frames of one chunk of a block that is not encrypted.
  StatusOr<std::span<const std::byte>> ReadChunk(const ReadStep& step, const BlockChunk& chunk);
  // The same for a chunk of an encrypted block with these tags.
  StatusOr<std::span<const std::byte>> ReadChunk(const ReadStep& step, const ChunkTags& tags,
                                                 const TaggedChunk& chunk);
  // Reads and verifies neighbouring chunks of a block in the plain form, straight into `into`,
  // which has their size. REQUIRES: they are neither its first nor its last, and the block's
  // previous frame is in the memory right before `into`.
  Status ReadChunksInto(const ReadStep& step, std::span<const BlockChunk> chunks,
                        std::span<std::byte> into);
  // Gives up the frames of the last Read or ReadChunk. REQUIRES: it succeeded.
  std::shared_ptr<const VerifiedFrames> TakeFrames();
  // Gives up the file of the last step, if it has opened one. No read may follow.
  std::unique_ptr<File> TakeFile() { return std::move(file_); }
  // That the entries of a step no longer verify.
  Status Corrupt(const ReadStep& step, const char* why) const;

 private:
  StatusOr<std::span<const std::byte>> FramesIfValid(const ReadStep& step,
                                                     const StatusOr<const char*>& content) const;
  StatusOr<std::span<std::byte>> ReadBytes(const ReadStep& step, uint32_t begin, uint32_t end);
  Status ReadFully(const ReadStep& step, uint32_t begin, std::span<std::byte> into);
  StatusOr<size_t> ReadAt(const ReadStep& step, uint64_t offset, std::span<std::byte> into);
  Status OpenSegment(const ReadStep& step);
  Status MakeOpener(const ReadStep& step);

  Env* const env_;
  const LogPaths& paths_;
  const KeyHolder* const keys_;
  KeptFiles* kept_files_ = nullptr;
  const void* log_ = nullptr;
  std::unique_ptr<File> file_;
  std::optional<uint64_t> open_segment_;
  Slab block_bytes_;
  uint64_t file_offset_ = 0;           // Of block_bytes_.
  std::span<const std::byte> frames_;  // Of the last Read or ReadChunk.
  std::optional<BlockOpener> opener_;  // Of the open segment.
};

}  // namespace clustor
