// LogReader: reads durable entries back from the segments of one log. Any thread.
//
// It needs no lock against the committer: published blocks never change; they only go, with their
// segment. Reads that continue each other fetch and verify every byte once (resume_cache.h), and a
// read of a few entries fetches only their chunks of a large block (format/block_chunks.h,
// chunk_tags.h).
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>

#include "base/status.h"
#include "crypto/key_ring.h"
#include "os/env.h"
#include "wal/read/chunk_tag_cache.h"
#include "wal/read/kept_files.h"
#include "wal/read/resume_cache.h"
#include "wal/store/catalog.h"
#include "wal/store/paths.h"
#include "wal/types.h"

namespace clustor {

class LogReader {
 public:
  // All outlive the reader. With null tags, encrypted blocks are always read whole.
  LogReader(Env* env, const LogPaths& paths, const Catalog& catalog, const KeyHolder* keys,
            ResumeCache* cache, ChunkTagCache* tags)
      : env_(env), paths_(paths), catalog_(catalog), keys_(keys), cache_(cache), tags_(tags) {}
  ~LogReader() { Close(); }
  LogReader(const LogReader&) = delete;
  LogReader& operator=(const LogReader&) = delete;

  // See Log::Read.
  StatusOr<FrameRead> Read(uint64_t first_index, uint64_t last_index, uint64_t bytes_max,
                           std::span<std::byte> memory);
  // See Log::ReadIfCached.
  std::optional<FrameRead> ReadIfCached(uint64_t index);
  // See Log::EstimateReadBytes.
  uint64_t EstimateBytes(uint64_t entry_count, uint64_t bytes_max) const;
  // Closes the kept files of segments that the catalog no longer has.
  void CloseRemovedFiles();
  // Drops the frames, tags and files that were kept for later reads, which fail with kClosed.
  void Close();

 private:
  // Files are kept once ReadIfCached has been called, unless the system turns out to lack that.
  enum class Keeping : uint8_t { kUnasked, kWanted, kUseless };

  void KeepFile(uint64_t segment_seq, std::unique_ptr<File> file);
  void Forget();

  Env* const env_;
  const LogPaths& paths_;
  const Catalog& catalog_;
  const KeyHolder* const keys_;
  ResumeCache* const cache_;
  ChunkTagCache* const tags_;
  KeptFiles* const files_ = KeptFiles::OfProcess();
  std::atomic<Keeping> keeping_{Keeping::kUnasked};
  std::atomic<bool> is_closed_{false};
  std::atomic<uint64_t> mean_frame_bytes_{0};  // Of the latest read; relaxed, as it is only a hint.
};

}  // namespace clustor
