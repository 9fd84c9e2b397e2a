#include "pages/draft.h"

#include <algorithm>
#include <utility>

#include "pages/read_from_pages.h"

namespace clustor {
namespace {

void SetPageCount(Layer* layer, uint32_t count) {
  if (count >= std::exchange(layer->extent.page_count, count)) return;
  std::erase_if(layer->pages, [count](const auto& page) { return page.first >= count; });
}

}  // namespace

Draft::Draft(std::shared_ptr<PageStore> store)
    : view_(store),
      version_{std::move(store), view_.commit_count_},
      settled_{view_.extent(), {}},
      written_{view_.extent(), {}} {}

bool Draft::IsReadable(PageStore* store) {
  const MutexLock lock(&store->mutex_);
  return store->failure_.ok() && store->damage_.ok();
}

bool Draft::IsNewest(const PagesVersion& version) {
  PageStore* const store = version.store.get();
  const MutexLock lock(&store->mutex_);
  if (!store->failure_.ok() || store->ahead_.NewestExtent()) return false;
  return store->commit_count_ == version.commit_count;
}

bool Draft::Adopt(const DraftChanges& changes) {
  if (!IsNewest(changes.base)) return false;
  PageStore::View writer(changes.base.store, PageStore::View::Kind::kAhead);
  if (!writer.BeginWrite()) return false;
  writer.transaction_ = changes.layer;
  writer.Commit();
  return true;
}

bool Draft::IsCurrent() const {
  PageStore* const store = version_.store.get();
  const MutexLock lock(&store->mutex_);
  return store->failure_.ok() && store->commit_count_ == version_.commit_count;
}

StatusOr<size_t> Draft::ReadAt(uint64_t offset, std::span<std::byte> into) {
  const auto read_page = [this](uint32_t number, Page page) { return ReadPage(number, page); };
  return ReadFromPages(extent(), offset, into, read_page);
}

Status Draft::ReadPage(uint32_t number, Page page) {
  for (const Layer* layer : {&written_, &settled_}) {
    const auto found = layer->pages.find(number);
    if (found != layer->pages.end()) return found->second->Read(page);
  }
  return number < settled_.extent.page_count ? view_.ReadPage(number, page)
                                             : PageImage().Read(page);
}

Status Draft::WriteAt(uint64_t offset, ConstPage page) {
  return view_.WriteTo(&written_, offset, page);
}

void Draft::Truncate(uint64_t bytes) {
  SetPageCount(&written_, static_cast<uint32_t>(bytes / extent().page_bytes));
}

void Draft::Settle() {
  // SQLite does not write a new page that is free again. The view may have an older page there.
  const uint32_t end = std::min(extent().page_count, view_.extent().page_count);
  for (uint32_t number = settled_.extent.page_count; number < end; ++number) {
    written_.pages.try_emplace(number, std::make_shared<const PageImage>());
  }
  SetPageCount(&settled_, extent().page_count);
  if (settled_.pages.empty()) settled_.pages.swap(written_.pages);
  for (auto& [number, image] : written_.pages) settled_.pages[number] = std::move(image);
  Discard();
  ++version_.commit_count;
}

void Draft::Outdate() { version_.commit_count = UINT64_MAX; }

}  // namespace clustor
