// PageLog: from changes, which may be any bytes, to staged pages.
#include <algorithm>
#include <bit>
#include <utility>

#include "base/coding.h"
#include "pages/page_diff.h"
#include "pages/page_log.h"

namespace clustor {
namespace {

constexpr uint64_t kPageBytesMin = 512;
// No item of valid changes is longer.
constexpr size_t kItemBytesMax = 2 * kPageBytesMax + 16;

Status Invalid() { return Status(StatusCode::kInvalidArgument, "the logged pages are invalid"); }

Status Differs() {
  return Status(StatusCode::kInvalidArgument, "its pages differ from those of the writer");
}

// The numbers of the pages whose items are complete. DecodePage checks them later.
std::vector<uint32_t> NumbersIn(ConstPage items) {
  for (std::vector<uint32_t> numbers;;) {
    const uint64_t tag = TakeVarint(&items).value_or(0);
    const uint64_t byte_count = TakeVarint(&items).value_or(UINT64_MAX);
    if (tag == 0 || byte_count > items.size()) return numbers;
    numbers.push_back(static_cast<uint32_t>(tag - 1));
    items = items.subspan(byte_count);
  }
}

}  // namespace

Status PageLog::Stage(ConstPage piece, bool is_first) {
  if (is_first) decoding_ = Decoding{};
  if (!decoding_) return Invalid();
  std::vector<std::byte> joined;
  if (!decoding_->rest.empty()) {
    joined = decoding_->rest;
    joined.insert(joined.end(), piece.begin(), piece.end());
    piece = joined;
  }
  const DecodingProgress before = decoding_->progress;
  const Status status = DecodeItems(&piece);
  if (status.ok()) {
    decoding_->rest.assign(piece.begin(), piece.end());
  } else if (status.IsShortage()) {
    decoding_->progress = before;
  } else {
    decoding_.reset();
  }
  return status;
}

// The checksum at the end would miss a change of pages that are not listed.
Status PageLog::CheckBase(const Decoding& decoding) const {
  RETURN_IF_ERROR(store_->failure_);
  const uint32_t page_bytes = store_->ahead_.NewestExtent().value_or(store_->extent_).page_bytes;
  const bool fits = page_bytes == decoding.layer.extent.page_bytes || page_bytes == 0;
  const bool is_base = decoding.layer.is_whole || ChecksumOfNewest() == decoding.base_checksum;
  return fits && is_base ? Status::Ok() : Differs();
}

Status PageLog::DecodeItems(ConstPage* from) {
  if (decoding_->progress.has_head) {
    const MutexLock lock(&store_->mutex_);
    RETURN_IF_ERROR(CheckBase(*decoding_));
  }
  PageStore::View committed(store_);
  for (bool has_prefetched = false; !from->empty();) {
    if (decoding_->progress.has_ended) return Invalid();
    if (decoding_->progress.old_page_count > 0 && !std::exchange(has_prefetched, true)) {
      store_->Prefetch(NumbersIn(*from));
    }
    ConstPage rest = *from;
    const StatusOr<bool> is_complete =
        decoding_->progress.has_head ? DecodePage(&rest, &committed) : DecodeHead(&rest);
    RETURN_IF_ERROR(is_complete.status());
    if (!*is_complete) return from->size() < kItemBytesMax ? Status::Ok() : Invalid();
    *from = rest;
  }
  return Status::Ok();
}

StatusOr<bool> PageLog::DecodeHead(ConstPage* from) {
  const std::optional<uint64_t> page_bytes = TakeVarint(from);
  const std::optional<uint64_t> page_count = TakeVarint(from);
  const std::optional<uint64_t> is_whole = TakeVarint(from);
  if (!page_bytes || !page_count || !is_whole) return false;
  const bool is_page_size = *page_bytes >= kPageBytesMin && *page_bytes <= kPageBytesMax &&
                            std::has_single_bit(*page_bytes);
  // The position page needs a number too.
  if (!is_page_size || *page_count == 0 || *page_count > UINT32_MAX - 2 || *is_whole > 1) {
    return Invalid();
  }
  Layer& layer = decoding_->layer;
  layer.extent = {static_cast<uint32_t>(*page_bytes), static_cast<uint32_t>(*page_count)};
  layer.is_whole = *is_whole == 1;
  const MutexLock lock(&store_->mutex_);
  const Extent old_extent = store_->ahead_.NewestExtent().value_or(store_->extent_);
  decoding_->base_checksum = layer.is_whole ? 0 : ChecksumOfNewest().value_or(0);
  RETURN_IF_ERROR(CheckBase(*decoding_));
  decoding_->progress = {.checksum = decoding_->base_checksum,
                         .old_page_count = layer.is_whole ? 0 : old_extent.page_count,
                         .has_head = true};
  return true;
}

StatusOr<bool> PageLog::DecodePage(ConstPage* from, PageStore::View* committed) {
  DecodingProgress& progress = decoding_->progress;
  const Extent extent = decoding_->layer.extent;
  const uint32_t larger_count = std::max(extent.page_count, progress.old_page_count);
  const std::optional<uint64_t> tag = TakeVarint(from);
  if (!tag) return false;
  if (*tag == 0) {
    if (from->size() < sizeof(uint64_t)) return false;
    if (!IsCompleteBefore(larger_count)) return Differs();
    if (Load64(from->data()) != progress.checksum) {
      if (!store_->options_.is_salvage) return Differs();
      if (store_->status().lost_pages.empty()) store_->NoteDamage("its pages differ from the log");
      progress.checksum = Load64(from->data());
    }
    // The header has the page count, by which the store finds its position page.
    const bool is_resized = extent.page_count != progress.old_page_count;
    if (is_resized && !decoding_->layer.pages.contains(0)) return Differs();
    *from = from->subspan(sizeof(uint64_t));
    decoding_->layer.checksum = progress.checksum;
    progress.has_ended = true;
    return true;
  }
  const std::optional<uint64_t> byte_count = TakeVarint(from);
  if (!byte_count || *byte_count > from->size()) return false;
  const uint64_t number = *tag - 1;
  if (number >= larger_count || !IsCompleteBefore(number)) return Differs();
  if (number < progress.next_number || number * extent.page_bytes == kLockByteOffset) {
    return Invalid();
  }
  RETURN_IF_ERROR(PatchPage(static_cast<uint32_t>(number), from->first(*byte_count), committed));
  *from = from->subspan(*byte_count);
  progress.next_number = number + 1;
  return true;
}

bool PageLog::IsCompleteBefore(uint64_t number) const {
  const Layer& layer = decoding_->layer;
  const DecodingProgress& progress = decoding_->progress;
  const uint32_t kept_count = std::min(layer.extent.page_count, progress.old_page_count);
  uint64_t expected = std::max<uint64_t>(kept_count, progress.next_number);
  if (expected * layer.extent.page_bytes == kLockByteOffset) ++expected;
  return number <= expected;
}

Status PageLog::PatchPage(uint32_t number, ConstPage steps, PageStore::View* committed) {
  Layer& layer = decoding_->layer;
  DecodingProgress& progress = decoding_->progress;
  const auto [page_bytes, page_count] = layer.extent;
  before_.resize(page_bytes);
  size_t layer_count = 0;
  {
    const MutexLock lock(&store_->mutex_);
    layer_count = store_->ahead_.layers().size();
  }
  const StatusOr<Version> before = number < progress.old_page_count
                                       ? VersionOf(number, layer_count, committed, &before_)
                                       : Zeros(page_bytes);
  RETURN_IF_ERROR(before.status());
  progress.checksum -= before->hash;
  if (number >= page_count) return Status::Ok();

  after_.resize(page_bytes);
  std::ranges::fill(Page(after_).last(kSealBytes), std::byte{0});
  if (!ApplyPageDiff(WithoutSeal(before->bytes), steps, WithoutSeal(Page(after_)))) {
    return Invalid();
  }
  // The store opens its file by this header.
  if (number == 0 && !(HasRoomForSeals(after_) && PageBytesOf(after_) == page_bytes &&
                       PageCountOf(after_) == page_count)) {
    return Differs();
  }
  const uint64_t hash = PageHash(number, after_);
  progress.checksum += hash;
  const MutexLock lock(&store_->mutex_);
  StatusOr<PageImage::Pointer> image = store_->NewImage(number, after_, PageStore::Origin::kWrite);
  RETURN_IF_ERROR(image.status());
  (*image)->hash = hash;
  if (number < progress.old_page_count) {
    layer.NoteSteps(number, **image, steps);
  } else {
    store_->lost_pages_.erase(number);
  }
  layer.pages.insert_or_assign(number, std::move(*image));
  return Status::Ok();
}

}  // namespace clustor
