#include "pages/page_image.h"

#include <cstring>
#include <utility>

#include "pages/invariant.h"

namespace clustor {
namespace {

uint64_t MemoryBytesOf(const PagePatch& patch) {
  // The reference counts, the entry in a hash table, and the overhead of four allocations.
  constexpr size_t kOverheadBytes = 112;
  return patch.byte_count() + sizeof(PagePatch) + sizeof(PageImage) + kOverheadBytes;
}

}  // namespace

PageImage::PageImage(std::shared_ptr<PageHost> host, ConstPage page)
    : host_(std::move(host)), bytes_(host_->buffers.Take(page.size())), byte_count_(page.size()) {
  std::memcpy(bytes_.get(), page.data(), byte_count_);
  host_->memory_bytes.fetch_add(byte_count_, std::memory_order_relaxed);
}

PageImage::PageImage(std::shared_ptr<PageHost> host, PagePatch patch)
    : host_(std::move(host)), patch_(std::make_unique<const PagePatch>(std::move(patch))) {
  host_->patch_bytes.fetch_add(MemoryBytesOf(*patch_), std::memory_order_relaxed);
}

PageImage::~PageImage() {
  if (patch_) host_->patch_bytes.fetch_sub(MemoryBytesOf(*patch_), std::memory_order_relaxed);
  if (bytes_ != nullptr) {
    host_->memory_bytes.fetch_sub(byte_count_, std::memory_order_relaxed);
    host_->buffers.Return(std::move(bytes_), byte_count_);
  }
  if (file_ != nullptr) file_->Remove(index_);
}

Status PageImage::Read(Page page) const {
  INVARIANT(P14, patch_ == nullptr);
  if (file_ != nullptr) return file_->Read(index_, page);
  if (bytes_ != nullptr) {
    std::memcpy(page.data(), bytes_.get(), page.size());
  } else {
    std::memset(page.data(), 0, page.size());
  }
  return failure_;
}

}  // namespace clustor
