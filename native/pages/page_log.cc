#include "pages/page_log.h"

#include <algorithm>
#include <utility>

#include "pages/invariant.h"

namespace clustor {
namespace {

Status Misuse(const char* message) { return Status(StatusCode::kInvalidArgument, message); }

}  // namespace

void PageLog::KeepCall() {
  const MutexLock lock(&store_->mutex_);
  store_->ahead_.KeepCall();
}

bool PageLog::UndoCall() {
  const MutexLock lock(&store_->mutex_);
  return store_->ahead_.UndoCall();
}

bool PageLog::Cut(bool is_whole) {
  const MutexLock lock(&store_->mutex_);
  return store_->ahead_.Cut(is_whole);
}

void PageLog::Drop() {
  encoding_.reset();
  const MutexLock lock(&store_->mutex_);
  store_->ahead_.Clear();
}

Status PageLog::Promote(ConstPage position) {
  RETURN_IF_ERROR(CommitOldestLayer(position));
  store_->Evict();
  return Status::Ok();
}

Status PageLog::Publish(ConstPage position) {
  RETURN_IF_ERROR(CommitStaged(position));
  store_->Evict();
  return Status::Ok();
}

Status PageLog::CommitOldestLayer(ConstPage position) {
  // Declared first: it gets the replaced versions, which are freed outside the mutex.
  std::shared_ptr<Layer> layer;
  const MutexLock lock(&store_->mutex_);
  RETURN_IF_ERROR(store_->failure_);
  LayerStack& ahead = store_->ahead_;
  if (ahead.layers().empty() || !ahead.layers().front()->is_encoded) {
    return Misuse("no layer has been encoded");
  }
  layer = ahead.layers().front();
  INVARIANT(P13, layer->is_whole || layer->base_checksum == store_->position_.checksum);
  ahead.PopOldest();
  CommitLayer(layer.get(), position);
  return Status::Ok();
}

Status PageLog::CommitStaged(ConstPage position) {
  std::optional<Decoding> staged = std::exchange(decoding_, std::nullopt);
  if (!staged || !staged->progress.has_ended) return Misuse("the changes are incomplete");
  const MutexLock lock(&store_->mutex_);
  if (store_->ahead_.NewestExtent()) return Misuse("there are layers");
  RETURN_IF_ERROR(CheckBase(*staged));
  store_->ahead_.Clear();
  CommitLayer(&staged->layer, position);
  return Status::Ok();
}

Status PageLog::Adopt() {
  std::optional<Decoding> staged = std::exchange(decoding_, std::nullopt);
  if (!staged || !staged->progress.has_ended) return Misuse("the changes are incomplete");
  const MutexLock lock(&store_->mutex_);
  if (staged->layer.is_whole) return Misuse("a whole database cannot become a layer");
  RETURN_IF_ERROR(CheckBase(*staged));
  store_->ahead_.Push(std::move(staged->layer));
  return Status::Ok();
}

Status PageLog::Move(ConstPage position) {
  const MutexLock lock(&store_->mutex_);
  RETURN_IF_ERROR(store_->failure_);
  if (!store_->logs_pages() || position.empty()) return Misuse("the database has no position");
  store_->SetPosition(store_->position_.checksum, position);
  return Status::Ok();
}

std::optional<uint64_t> PageLog::NewestChecksum() {
  const MutexLock lock(&store_->mutex_);
  return ChecksumOfNewest();
}

std::optional<uint64_t> PageLog::ChecksumOfNewest() const {
  if (!store_->ahead_.is_cut()) return std::nullopt;
  if (!store_->ahead_.layers().empty()) return store_->ahead_.layers().back()->checksum;
  return store_->logs_pages() ? std::optional(store_->position_.checksum) : std::nullopt;
}

void PageLog::CommitLayer(Layer* layer, ConstPage position) {
  if (!layer->pages.empty()) store_->CommitPages(nullptr, layer);
  store_->SetPosition(layer->checksum.value_or(0), position);
}

StatusOr<PageLog::Version> PageLog::VersionOf(uint32_t number, size_t layer_count,
                                              PageStore::View* committed,
                                              std::vector<std::byte>* room) {
  PageImage::Pointer image;
  {
    const MutexLock lock(&store_->mutex_);
    RETURN_IF_ERROR(store_->failure_);
    if (layer_count > store_->ahead_.layers().size()) return Misuse("the layers have been dropped");
    image = store_->ahead_.FindInLayers(layer_count, number);
    if (image == nullptr) image = store_->Newest(number);
  }
  if (image == nullptr || image->patch() != nullptr) {
    RETURN_IF_ERROR(committed->ReadPage(number, *room));
    return Version{nullptr, *room, image ? image->hash : PageHash(number, *room)};
  }
  if (!image->is_in_memory()) {
    if (Status status = image->Read(*room); !status.ok()) {
      const MutexLock lock(&store_->mutex_);
      return store_->Noted(std::move(status));
    }
  }
  const ConstPage bytes = image->is_in_memory() ? image->bytes() : *room;
  if (image->hash == 0) image->hash = PageHash(number, bytes);
  return Version{image, bytes, image->hash};
}

PageLog::Version PageLog::Zeros(size_t page_bytes) {
  before_.assign(page_bytes, std::byte{0});
  return {nullptr, before_, 0};
}

StatusOr<uint64_t> SumOfPageHashes(PageStore::View* view, uint32_t first, uint32_t count) {
  const Extent extent = view->extent();
  const uint64_t end = std::min<uint64_t>(extent.page_count, uint64_t{first} + count);
  std::vector<std::byte> page(extent.page_bytes);
  uint64_t sum = 0;
  for (uint32_t number = first; number < end; ++number) {
    if (IsLockPage(number, page.size())) continue;
    RETURN_IF_ERROR(view->ReadAt(uint64_t{number} * page.size(), page).status());
    sum += PageHash(number, page);
  }
  return sum;
}

}  // namespace clustor
