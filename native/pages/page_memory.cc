// PageStore: which changed pages stay in memory, become patches, or go to a temporary file.
#include <utility>

#include "pages/page_store.h"

namespace clustor {
namespace {

// The limits below are eighths of the host's memory for whole pages. What lies above them is for
// pages that are written again and again, and for all pages once the disk is full.
//
// Any page may stay in memory up to here. Beyond it, committed pages give way to their patches.
constexpr uint64_t kAnyPageEighths = 4;
// Beyond this, committed pages without a patch move to the temporary file.
constexpr uint64_t kCommittedEighths = 5;
// Pages on their way through the log get more, since most need it only until their commit.
constexpr uint64_t kUncommittedEighths = 7;
constexpr uint64_t kAllEighths = 8;

bool UsesLessThan(const PageHost& host, uint64_t eighths) {
  return host.memory_bytes.load(std::memory_order_relaxed) < host.memory_bytes_max / 8 * eighths;
}

bool IsInMemory(const PageImage::Pointer& image) { return image && image->is_in_memory(); }

}  // namespace

StatusOr<PageImage::Pointer> PageStore::NewImage(uint32_t number, ConstPage page, Origin origin) {
  RETURN_IF_ERROR(failure_);
  const PageHost& host = *options_.host;
  const bool has_memory = UsesLessThan(host, kAllEighths);
  const bool is_logged = origin == Origin::kWrite && logs_pages();
  if (number == 0 || UsesLessThan(host, is_logged ? kUncommittedEighths : kAnyPageEighths) ||
      (has_memory && (IsInMemory(ahead_.Find(number)) || IsInMemory(Newest(number))))) {
    return std::make_shared<const PageImage>(options_.host, page);
  }
  StatusOr<PageImage::Pointer> spilled = Spill(page);
  if (spilled.ok() || !has_memory || !spilled.status().IsShortage()) return spilled;
  return std::make_shared<const PageImage>(options_.host, page);
}

StatusOr<PageImage::Pointer> PageStore::Spill(ConstPage page) {
  if (spill_ == nullptr) {
    StatusOr<std::shared_ptr<BlockFile>> file = AddTemporaryFile();
    RETURN_IF_ERROR(file.status());
    spill_ = std::move(*file);
  }
  const StatusOr<uint32_t> index = spill_->Add(page);
  RETURN_IF_ERROR(index.status());
  return std::make_shared<const PageImage>(spill_, *index);
}

void PageStore::PlanEviction(const Layer& layer, uint32_t number, const PageImage& image,
                             const PageImage* replaced) {
  PageImages& patches = evictable_.patches;
  const auto known = patches.find(number);
  const bool had_patch = known != patches.end();
  if (auto patch = NewPatch(layer, number, had_patch ? known->second.get() : replaced)) {
    patch->hash = image.hash;
    patches.insert_or_assign(number, std::move(patch));
    if (!had_patch) evictable_.with_patch.push_back(number);
    return;
  }
  if (had_patch) patches.erase(known);
  const bool is_listed = !had_patch && replaced != nullptr && replaced->is_in_memory();
  if (image.is_in_memory() && !is_listed) evictable_.without_patch.push_back(number);
}

PageImage::Pointer PageStore::NewPatch(const Layer& layer, uint32_t number,
                                       const PageImage* previous) const {
  const PageHost& host = *options_.host;
  const PagePatch* const earlier = previous == nullptr ? nullptr : previous->patch();
  if (previous != nullptr && earlier == nullptr) return nullptr;
  if (host.patch_bytes.load(std::memory_order_relaxed) >= host.patch_bytes_max) return nullptr;
  const auto steps = layer.small_steps.find(number);
  if (steps == layer.small_steps.end()) return nullptr;
  PagePatch patch(earlier, steps->second, generation_);
  if (patch.byte_count() > PagePatch::BytesMax(layer.extent.page_bytes)) return nullptr;
  return std::make_shared<const PageImage>(options_.host, std::move(patch));
}

void PageStore::Evict() {
  const PageHost& host = *options_.host;
  const MutexLock lock(&mutex_);
  auto& [patches, with_patch, without_patch] = evictable_;
  for (; !with_patch.empty() && !UsesLessThan(host, kAnyPageEighths); with_patch.pop_front()) {
    if (auto patch = patches.extract(with_patch.front())) {
      changed_[patch.key()] = std::move(patch.mapped());
    }
  }
  while (!without_patch.empty() && !UsesLessThan(host, kCommittedEighths)) {
    const auto page = changed_.find(without_patch.front());
    if (page != changed_.end() && page->second->is_in_memory()) {
      StatusOr<PageImage::Pointer> spilled = Spill(page->second->bytes());
      // The page stays in memory. NewImage reports the failure once the memory is used up.
      if (!spilled.ok()) return;
      (*spilled)->hash = page->second->hash;
      page->second = std::move(*spilled);
    }
    without_patch.pop_front();
  }
}

}  // namespace clustor
