// BlockFile: blocks of one size that need not outlive the process. Each is checksummed, or
// encrypted under a random key that is never stored. The checksums and tags stay in memory, so a
// block cannot be replaced with an earlier one. Any thread.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/status.h"
#include "crypto/aead.h"
#include "os/env.h"
#include "os/mutex.h"
#include "pages/buffered_file.h"
#include "pages/page_format.h"

namespace clustor {

enum class Secrecy : uint8_t { kReadable, kEncrypted };

// What the name of a temporary file has after that of its database, until it is unlinked.
inline constexpr char kTemporarySuffix[] = "-temporary-";

class BlockFile {
 public:
  // On a file without a name, beside the database. It is never synced.
  static StatusOr<std::shared_ptr<BlockFile>> CreateBeside(Env* env, const std::string& database,
                                                           Secrecy secrecy);
  static StatusOr<std::shared_ptr<BlockFile>> Create(Env* env, std::unique_ptr<File> file,
                                                     Secrecy secrecy);
  BlockFile(std::unique_ptr<File> file, std::optional<AesGcm> cipher)
      : file_(std::move(file)), cipher_(std::move(cipher)) {}

  // Returns the index of the block. REQUIRES: all blocks have the same size.
  StatusOr<uint32_t> Add(ConstPage block) EXCLUDES(mutex_);
  // Errors: kSnapshotCorrupt, kIo.
  Status Read(uint32_t index, Page block) EXCLUDES(mutex_);
  // The next block takes its slot. The file shrinks when enough slots at its end are free.
  void Remove(uint32_t index) EXCLUDES(mutex_);
  // Moves the last blocks into the free slots, and shrinks the file. Indexes stay valid. After a
  // failure the file only stays larger.
  void Compact() EXCLUDES(mutex_);
  // The length of the file.
  uint64_t Bytes() EXCLUDES(mutex_);

 private:
  static constexpr uint32_t kFree = UINT32_MAX;

  struct Block {
    // The IV, which counts the writes of this file; or the checksum.
    uint64_t number = 0;
    GcmTag tag{};
    // Its position in the file, in blocks.
    uint32_t slot = 0;
  };

  // Writes to a free slot, or to a new one, and returns that slot.
  StatusOr<uint32_t> Store(uint32_t index, ConstPage stored) REQUIRES(mutex_);
  bool HasFreeSlot() REQUIRES(mutex_);
  void FreeSlot(uint32_t slot) REQUIRES(mutex_);
  // False if no slot is free, or the move has failed.
  bool MoveLastBlock() EXCLUDES(mutex_);
  // Releases the mutex while it truncates, so only writes wait for that.
  void Shrink(uint64_t unused_bytes_min) REQUIRES(mutex_);
  void AwaitShrinking() REQUIRES(mutex_);

  BufferedFile file_;
  Mutex mutex_;
  CondVar shrunk_;
  bool is_shrinking_ GUARDED_BY(mutex_) = false;
  std::optional<AesGcm> cipher_ GUARDED_BY(mutex_);
  uint64_t write_count_ GUARDED_BY(mutex_) = 0;
  uint64_t block_bytes_ GUARDED_BY(mutex_) = 0;
  uint64_t file_bytes_ GUARDED_BY(mutex_) = 0;
  std::vector<Block> blocks_ GUARDED_BY(mutex_);
  std::vector<uint32_t> free_indexes_ GUARDED_BY(mutex_);
  // The index of the block in each slot, or kFree. The last slot is never free.
  std::vector<uint32_t> slots_ GUARDED_BY(mutex_);
  // May also list slots beyond the last one, which are skipped.
  std::vector<uint32_t> free_slots_ GUARDED_BY(mutex_);
  std::vector<std::byte> buffer_ GUARDED_BY(mutex_);
};

}  // namespace clustor
