// PageStore: finds a view's version of a page, and reads it.
#include <algorithm>
#include <utility>

#include "pages/checkpoint.h"
#include "pages/invariant.h"
#include "pages/page_store.h"

namespace clustor {

PageImage::Pointer PageStore::Newest(uint32_t number) const {
  if (number == 0) return first_page_;
  if (const auto found = changed_.find(number); found != changed_.end()) return found->second;
  return checkpoint_ == nullptr ? nullptr : checkpoint_->Find(number);
}

PageImage::Pointer PageStore::Find(const View& view, uint32_t number) const {
  if (view.is_ahead_) {
    const PageImage::Pointer image = ahead_.Find(number);
    return image != nullptr ? image : Newest(number);
  }
  const auto found = view.preserved_.find(number);
  return found != view.preserved_.end() ? found->second : Newest(number);
}

PageStore::Sources PageStore::SourcesOf(uint32_t number, PageImage::Pointer image) const {
  Sources sources;
  if (image && image->patch() && image->patch()->generation() == generation_) {
    sources.changed_patch = std::exchange(image, checkpoint_ ? checkpoint_->Find(number) : nullptr);
  }
  (image && image->patch() ? sources.frozen_patch : sources.whole) = std::move(image);
  return sources;
}

// The file is read without the mutex. Meanwhile a checkpoint may begin to write that page, which
// then has a whole image, or even end.
Status PageStore::Read(View* view, uint32_t number, Page page) {
  Sources sources;
  for (std::optional<uint64_t> version_at_read;;) {
    std::shared_ptr<LockedFile> file;
    {
      const MutexLock lock(&mutex_);
      RETURN_IF_ERROR(failure_);
      sources = SourcesOf(number, Find(*view, number));
      INVARIANT(P14, sources.frozen_patch == nullptr || checkpoint_ != nullptr);
      if (sources.whole != nullptr) break;
      if (std::exchange(version_at_read, file_version_) == file_version_) {
        RETURN_IF_ERROR(OpenStored(number, page));
        break;
      }
      file = file_;
    }
    RETURN_IF_ERROR(view->ReadStored(*file, *version_at_read, number, page));
  }
  if (Status status = sources.whole ? sources.whole->Read(page) : Status::Ok(); !status.ok()) {
    const MutexLock lock(&mutex_);
    return Noted(std::move(status));
  }
  if (sources.frozen_patch) RETURN_IF_ERROR(sources.frozen_patch->patch()->ApplyTo(page));
  return sources.changed_patch ? sources.changed_patch->patch()->ApplyTo(page) : Status::Ok();
}

// A run may include pages that a checkpoint is writing. Those have images until the version
// changes.
Status PageStore::View::ReadStored(const LockedFile& file, uint64_t file_version, uint32_t number,
                                   Page page) {
  const uint64_t offset = uint64_t{number} * page.size();
  if (is_rehearsal_) {
    const CachedRead cached = file.get()->ReadIfCached(offset, page);
    if (cached == CachedRead::kRead) return Status::Ok();
    if (cached == CachedRead::kWouldWait) {
      file.get()->Prefetch(offset, page.size());
      return Status(StatusCode::kLocked, "the page is being fetched");
    }
  }
  const MutexLock lock(&read_mutex_);
  if (std::exchange(read_version_, file_version) != file_version) read_ahead_.Forget();
  const StatusOr<size_t> bytes =
      read_ahead_.ReadAt(file.get(), offset, page, is_ahead_ ? &store_->slow_read_count_ : nullptr);
  if (bytes.ok()) std::ranges::fill(page.subspan(*bytes), std::byte{0});
  return bytes.status();
}

void PageStore::Prefetch(std::span<const uint32_t> ascending) {
  std::vector<uint32_t> stored;
  std::shared_ptr<LockedFile> file;
  size_t page_bytes = 0;
  {
    const MutexLock lock(&mutex_);
    for (const uint32_t number : ascending) {
      // The base of a patch was read a moment ago.
      if (number < seals_.page_count() && Newest(number) == nullptr) stored.push_back(number);
    }
    file = file_;
    page_bytes = extent_.page_bytes;
  }
  if (file != nullptr) file->Prefetch(stored, page_bytes);
}

}  // namespace clustor
