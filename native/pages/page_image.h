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
#include "pages/page_format.h"

namespace clustor {

// What the databases of one node share.
struct PageHost {
  explicit PageHost(uint64_t bytes_max) : memory_bytes_max(bytes_max) {}

  // Of all images in memory together.
  const uint64_t memory_bytes_max;
  // Relaxed: the limit need not be exact.
  std::atomic<uint64_t> memory_bytes{0};
  KeyHolder keys{nullptr};
};

class PageImage {
 public:
  using Pointer = std::shared_ptr<const PageImage>;

  // In memory, which counts against the host's limit.
  PageImage(std::shared_ptr<PageHost> host, ConstPage page);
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
  Status Read(Page page) const;

  // Its PageHash, or 0 until that is needed. Only the thread of the PageLog uses it.
  mutable uint64_t hash = 0;

 private:
  std::shared_ptr<PageHost> host_;
  std::unique_ptr<std::byte[]> bytes_;
  size_t byte_count_ = 0;
  std::shared_ptr<BlockFile> file_;
  uint32_t index_ = 0;
  Status failure_;
};

// By page number. Every read of a page looks here, and a tree would miss the cache at each level.
using PageImages = std::unordered_map<uint32_t, PageImage::Pointer>;

}  // namespace clustor
