// PageStore and PageLog: the disk space that pages take, or are going to take.
#include <algorithm>

#include "pages/checkpoint.h"
#include "pages/page_diff.h"
#include "pages/page_log.h"
#include "pages/page_store.h"

namespace clustor {
namespace {

// These bound the time of one call of MeasureCall.
constexpr uint64_t kMeasuredBytesMax = 4 * 1024 * 1024;
constexpr uint32_t kMeasuredNumbersMax = 64 * 1024;
// The number and the byte count before the steps of a page.
constexpr uint64_t kPageHeadBytesMax = 8;

uint64_t UnstoredCount(const PageImages& pages) {
  return static_cast<uint64_t>(std::ranges::count_if(
      pages, [](const auto& page) { return page.second && !page.second->is_on_disk(); }));
}

}  // namespace

StatusOr<std::shared_ptr<BlockFile>> PageStore::NewTemporaryFile() {
  const MutexLock lock(&mutex_);
  return AddTemporaryFile();
}

StatusOr<std::shared_ptr<BlockFile>> PageStore::AddTemporaryFile() {
  StatusOr<std::shared_ptr<BlockFile>> file =
      BlockFile::CreateBeside(options_.env, path(), secrecy_);
  std::erase_if(temporary_files_, [](const auto& each) { return each.expired(); });
  if (file.ok()) temporary_files_.push_back(*file);
  return file;
}

void PageStore::CompactTemporaryFiles() {
  std::vector<std::shared_ptr<BlockFile>> files;
  {
    const MutexLock lock(&mutex_);
    for (const std::weak_ptr<BlockFile>& each : temporary_files_) {
      std::shared_ptr<BlockFile> file = each.lock();
      if (file != nullptr && file != spill_) files.push_back(std::move(file));
    }
  }
  for (const std::shared_ptr<BlockFile>& file : files) file->Compact();
}

uint64_t PageStore::TemporaryBytes() {
  const MutexLock lock(&mutex_);
  uint64_t bytes = 0;
  for (const std::weak_ptr<BlockFile>& each : temporary_files_) {
    if (const std::shared_ptr<BlockFile> file = each.lock()) bytes += file->Bytes();
  }
  return bytes;
}

uint64_t PageStore::UnstoredBytes() {
  const MutexLock lock(&mutex_);
  const uint64_t frozen_count = checkpoint_ == nullptr ? 0 : UnstoredCount(checkpoint_->pages());
  return (frozen_count + UnstoredCount(changed_)) * extent_.page_bytes;
}

uint64_t PageLog::CallBytes() {
  const MutexLock lock(&store_->mutex_);
  const Layer* const call = store_->ahead_.call();
  return call == nullptr ? 0 : call->pages.size() * uint64_t{call->extent.page_bytes};
}

StatusOr<PageLog::CallSize> PageLog::MeasureCall(uint32_t first) {
  struct Change {
    uint32_t number;
    bool is_new;
    // Null if the previous version is committed.
    PageImage::Pointer before;
    PageImage::Pointer after;
  };
  std::vector<Change> changes;
  CallSize size;
  {
    const MutexLock lock(&store_->mutex_);
    LayerStack& ahead = store_->ahead_;
    if (ahead.call() == nullptr) return size;
    const auto [page_bytes, page_count] = ahead.call()->extent;
    const uint32_t old_count = ahead.ExtentBelowCall().value_or(store_->extent_).page_count;
    before_.resize(page_bytes);
    after_.resize(page_bytes);
    uint32_t number = first;
    for (; number < page_count && number - first < kMeasuredNumbersMax; ++number) {
      if (changes.size() * page_bytes >= kMeasuredBytesMax) break;
      const auto found = ahead.call()->pages.find(number);
      if (found == ahead.call()->pages.end()) continue;
      changes.push_back({number, number >= old_count, ahead.FindBelowCall(number), found->second});
    }
    size.next_page = number < page_count ? number : 0;
  }
  PageStore::View committed(store_);
  for (const auto& [number, is_new, before, after] : changes) {
    if (is_new) {
      std::ranges::fill(before_, std::byte{0});
    } else {
      RETURN_IF_ERROR(before ? before->Read(before_) : committed.ReadPage(number, before_));
    }
    RETURN_IF_ERROR(after->Read(after_));
    steps_.clear();
    AppendPageDiff(WithoutSeal(ConstPage(before_)), WithoutSeal(ConstPage(after_)), &steps_);
    if (!after->is_on_disk()) size.unstored_bytes += after_.size();
    if (steps_.empty() && !is_new) continue;
    size.page_bytes += after_.size();
    if (is_new) size.added_bytes += after_.size();
    size.log_bytes += kPageHeadBytesMax + steps_.size();
  }
  return size;
}

uint64_t PageLog::UnstagedBytesMax() const {
  if (!decoding_) return 0;
  const auto [page_bytes, page_count] = decoding_->layer.extent;
  const uint64_t passed_count = std::min<uint64_t>(page_count, decoding_->progress.next_number);
  return (page_count - passed_count + UnstoredCount(decoding_->layer.pages)) * page_bytes;
}

}  // namespace clustor
