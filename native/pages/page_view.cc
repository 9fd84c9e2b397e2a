// PageStore::View, and what a commit does to the other views.
#include <algorithm>
#include <utility>

#include "pages/invariant.h"
#include "pages/page_store.h"
#include "pages/read_from_pages.h"

namespace clustor {
namespace {

// REQUIRES: all pages are below `old_count`.
void Shrink(PageImages* pages, uint32_t old_count, uint32_t count) {
  if (count >= old_count) return;
  std::erase_if(*pages, [count](const auto& page) { return page.first >= count; });
}

}  // namespace

PageStore::View::View(std::shared_ptr<PageStore> store, Kind kind)
    : store_(std::move(store)),
      is_ahead_(kind == Kind::kAhead),
      is_rehearsal_(kind == Kind::kRehearsal) {
  const MutexLock lock(&store_->mutex_);
  if (is_ahead_) {
    // It always wants the newest pages, so no commit preserves any for it.
    extent_ = store_->ahead_.NewestExtent().value_or(store_->extent_);
    commit_count_ = store_->ahead_.version();
    return;
  }
  extent_ = store_->extent_;
  if (kind == Kind::kCopy) extent_.page_count = store_->AddPositionPage(&preserved_);
  commit_count_ = store_->commit_count_;
  store_->views_.push_back(this);
}

PageStore::View::~View() {
  EndWrite();
  if (is_ahead_) return;
  const MutexLock lock(&store_->mutex_);
  std::erase(store_->views_, this);
}

uint64_t PageStore::View::Bytes() const {
  return uint64_t{extent().page_count} * extent().page_bytes;
}

StatusOr<size_t> PageStore::View::ReadAt(uint64_t offset, std::span<std::byte> into) {
  const auto read_page = [this](uint32_t number, Page page) { return ReadPage(number, page); };
  return ReadFromPages(extent(), offset, into, read_page);
}

Status PageStore::View::ReadPage(uint32_t number, Page page) {
  if (transaction_) {
    const auto own = transaction_->pages.find(number);
    if (own != transaction_->pages.end()) return own->second->Read(page);
  }
  if (number >= extent_.page_count || IsLockPage(number, page.size()))
    return PageImage().Read(page);
  return store_->Read(this, number, page);
}

bool PageStore::View::BeginWrite() {
  const MutexLock lock(&store_->mutex_);
  if (!is_rehearsal_) {
    bool& has_writer = is_ahead_ ? store_->has_writer_ahead_ : store_->has_writer_;
    if (has_writer || store_->IsOutdated(*this)) return false;
    has_writer = true;
  }
  transaction_ = Layer{extent_, {}};
  return true;
}

Status PageStore::View::WriteAt(uint64_t offset, ConstPage page) {
  INVARIANT(P8, is_writing());
  return WriteTo(&*transaction_, offset, page);
}

Status PageStore::View::WriteTo(Layer* layer, uint64_t offset, ConstPage page) {
  Extent& extent = layer->extent;
  const size_t page_bytes = extent.page_bytes == 0 ? page.size() : extent.page_bytes;
  const bool is_page = page.size() == page_bytes && page_bytes > 0 && offset % page_bytes == 0;
  if (!is_page || (offset == 0 && !(HasRoomForSeals(page) && PageBytesOf(page) == page_bytes))) {
    return Status(StatusCode::kInvalidArgument, "SQLite wrote a page that cannot be sealed");
  }
  const auto number = static_cast<uint32_t>(offset / page_bytes);
  if (!IsLockPage(number, page_bytes)) {
    const MutexLock lock(&store_->mutex_);
    StatusOr<PageImage::Pointer> image = store_->NewImage(number, page, Origin::kWrite);
    RETURN_IF_ERROR(image.status());
    if (is_ahead_ && store_->IsOutdated(*this)) {
      return Status(
          StatusCode::kLocked,
          "cannot write a page, because the database has changed since the transaction began");
    }
    layer->pages.insert_or_assign(number, std::move(*image));
  }
  extent = {static_cast<uint32_t>(page_bytes), std::max(extent.page_count, number + 1)};
  return Status::Ok();
}

void PageStore::View::Truncate(uint64_t bytes) {
  Extent& extent = transaction_->extent;
  if (extent.page_bytes == 0) return;
  const auto page_count = static_cast<uint32_t>(bytes / extent.page_bytes);
  Shrink(&transaction_->pages, std::exchange(extent.page_count, page_count), page_count);
}

void PageStore::View::Commit() {
  const Extent extent = transaction_->extent;
  PageImages& pages = transaction_->pages;
  if (pages.empty() || is_rehearsal_) return;
  // SQLite does not write a new page that is free again.
  for (uint32_t number = extent_.page_count; number < extent.page_count; ++number) {
    if (pages.contains(number) || IsLockPage(number, extent.page_bytes)) continue;
    pages[number] = std::make_shared<const PageImage>();
  }
  store_->Commit(this);
  // It holds the replaced versions now, which are freed outside the mutex.
  pages.clear();
}

void PageStore::View::EndWrite() {
  if (!transaction_) return;
  transaction_.reset();
  const MutexLock lock(&store_->mutex_);
  if (!is_rehearsal_) (is_ahead_ ? store_->has_writer_ahead_ : store_->has_writer_) = false;
}

bool PageStore::IsOutdated(const View& view) const {
  return view.commit_count_ != (view.is_ahead_ ? ahead_.version() : commit_count_);
}

void PageStore::Commit(View* writer) {
  Layer& commit = *writer->transaction_;
  const MutexLock lock(&mutex_);
  if (IsOutdated(*writer) || (!writer->is_ahead_ && logs_pages())) {
    // It would mix two versions of the database, or no other replica would have it.
    commit.extent = writer->extent_;
  } else if (writer->is_ahead_) {
    ahead_.AddCommit(&commit);
    writer->commit_count_ = ahead_.version();
  } else {
    ahead_.Clear();
    CommitPages(writer, &commit);
    writer->commit_count_ = commit_count_;
  }
  writer->extent_ = commit.extent;
}

void PageStore::CommitPages(const View* writer, Layer* layer) {
  const Extent extent = layer->extent;
  PageImages& pages = layer->pages;
  if (views_.size() > (writer == nullptr ? 0u : 1u)) {
    for (const auto& [number, image] : pages) Preserve(writer, number);
    for (uint32_t cut = extent.page_count; cut < extent_.page_count; ++cut) Preserve(writer, cut);
  }
  if (const auto first = pages.find(0); first != pages.end()) first_page_ = first->second;
  for (auto& [number, image] : pages) {
    PageImage::Pointer& newest = changed_[number];
    if (number != 0) PlanEviction(*layer, number, *image, newest.get());
    newest.swap(image);
  }
  Shrink(&evictable_.patches, extent_.page_count, extent.page_count);
  Shrink(&changed_, extent_.page_count, extent.page_count);
  extent_ = extent;
  ++commit_count_;
}

void PageStore::Preserve(const View* writer, uint32_t number) {
  for (View* view : views_) {
    if (view == writer || number >= view->extent_.page_count) continue;
    view->preserved_.try_emplace(number, Newest(number));
  }
}

}  // namespace clustor
