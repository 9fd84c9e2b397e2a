// PageImage: one version of a page that is not in the database file. It never changes, so layers
// and views share it. Any thread.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <unordered_map>

#include "base/status.h"
#include "crypto/key_ring.h"
#include "pages/block_file.h"
#include "pages/page_buffers.h"
#include "pages/page_format.h"
#include "pages/page_patch.h"

namespace clustor {

// What the databases of one node share.
struct PageHost {
  PageHost(uint64_t for_pages, uint64_t for_patches)
      : memory_bytes_max(for_pages), patch_bytes_max(for_patches) {}

  // The limit of all whole pages in memory.
  const uint64_t memory_bytes_max;
  // Patches have a limit of their own, so whole pages never crowd them out.
  const uint64_t patch_bytes_max;
  // Relaxed: the limits need not be exact.
  std::atomic<uint64_t> memory_bytes{0};
  std::atomic<uint64_t> patch_bytes{0};
  PageBuffers buffers;
  KeyHolder keys{nullptr};
};

class PageImage {
 public:
  using Pointer = std::shared_ptr<const PageImage>;

  // In memory, which counts against the host's limit.
  PageImage(std::shared_ptr<PageHost> host, ConstPage page);
  // Counts against the host's limit for patches, with its bookkeeping.
  PageImage(std::shared_ptr<PageHost> host, PagePatch patch);
  // Takes over a block of the file.
  PageImage(std::shared_ptr<BlockFile> file, uint32_t index)
      : file_(std::move(file)), index_(index) {}
  // A page of zeros, or with a failure, one that could not be read.
  explicit PageImage(Status failure = Status::Ok()) : failure_(std::move(failure)) {}
  ~PageImage();
  PageImage(const PageImage&) = delete;
  PageImage& operator=(const PageImage&) = delete;

  bool is_in_memory() const { return bytes_ != nullptr; }
  bool is_on_disk() const { return file_ != nullptr; }
  // Empty unless it is in memory.
  ConstPage bytes() const { return {bytes_.get(), byte_count_}; }
  // Null for a whole page.
  const PagePatch* patch() const { return patch_.get(); }
  // REQUIRES: it is a whole page. Only the store can find the base of a patch.
  Status Read(Page page) const;

  // Its PageHash, or 0 until that is needed. Only the thread of the PageLog uses it, except that a
  // patch has it from the start.
  mutable uint64_t hash = 0;

 private:
  std::shared_ptr<PageHost> host_;
  std::unique_ptr<std::byte[]> bytes_;
  size_t byte_count_ = 0;
  std::unique_ptr<const PagePatch> patch_;
  std::shared_ptr<BlockFile> file_;
  uint32_t index_ = 0;
  Status failure_;
};

// By page number. Every read of a page looks here, and a tree would miss the cache at each level.
using PageImages = std::unordered_map<uint32_t, PageImage::Pointer>;

}  // namespace clustor
