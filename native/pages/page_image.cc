#include "pages/page_image.h"

#include <cstring>
#include <utility>

namespace clustor {

PageImage::PageImage(std::shared_ptr<PageHost> host, ConstPage page)
    : host_(std::move(host)), bytes_(new std::byte[page.size()]), byte_count_(page.size()) {
  std::memcpy(bytes_.get(), page.data(), byte_count_);
  host_->memory_bytes.fetch_add(byte_count_, std::memory_order_relaxed);
}

PageImage::~PageImage() {
  if (host_ != nullptr) host_->memory_bytes.fetch_sub(byte_count_, std::memory_order_relaxed);
  if (file_ != nullptr) file_->Remove(index_);
}

Status PageImage::Read(Page page) const {
  if (file_ != nullptr) return file_->Read(index_, page);
  if (bytes_ != nullptr) {
    std::memcpy(page.data(), bytes_.get(), page.size());
  } else {
    std::memset(page.data(), 0, page.size());
  }
  return failure_;
}

}  // namespace clustor
