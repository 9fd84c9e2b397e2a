// PageLog: from a layer to its changes.
#include <algorithm>
#include <functional>

#include "base/coding.h"
#include "pages/page_diff.h"
#include "pages/page_log.h"

namespace clustor {
namespace {

// Bounds the time of one piece, also for the replica that decodes it.
constexpr uint64_t kPieceWorkBytesMax = 2 * 1024 * 1024;

}  // namespace

StatusOr<PageLog::Piece> PageLog::Encode(Page into) {
  if (!encoding_) RETURN_IF_ERROR(BeginEncoding());
  Encoding& encoding = *encoding_;
  PageStore::View committed(store_);
  for (uint64_t work_bytes = 0; !encoding.numbers.empty(); work_bytes += after_.size()) {
    if (output_.size() >= into.size() || work_bytes >= kPieceWorkBytesMax) break;
    RETURN_IF_ERROR(EncodePage(encoding.numbers.back(), &committed));
    encoding.numbers.pop_back();
  }
  if (encoding.numbers.empty() && !encoding.has_ended) {
    AppendVarint(0, &output_);
    output_.resize(output_.size() + sizeof(uint64_t));
    Store64(&output_[output_.size() - sizeof(uint64_t)], encoding.checksum);
    encoding.has_ended = true;
  }
  const size_t count = std::min(into.size(), output_.size());
  std::copy_n(output_.begin(), count, into.begin());
  output_.erase(output_.begin(), output_.begin() + static_cast<std::ptrdiff_t>(count));
  if (!encoding.has_ended || !output_.empty()) return Piece{count, false};
  encoding.layer->checksum = encoding.checksum;
  encoding_.reset();
  ++encoded_count_;
  return Piece{count, true};
}

Status PageLog::BeginEncoding() {
  {
    const MutexLock lock(&store_->mutex_);
    const auto& layers = store_->ahead_.layers();
    if (encoded_count_ >= layers.size()) {
      return Status(StatusCode::kInvalidArgument, "there is no layer to encode");
    }
    const std::shared_ptr<Layer>& layer = layers[encoded_count_];
    if (layer->is_whole) {
      encoding_ = {layer, 0, 0};
    } else if (encoded_count_ == 0) {
      encoding_ = {layer, store_->extent_.page_count, store_->position_.checksum};
    } else {
      const Layer& below = *layers[encoded_count_ - 1];
      encoding_ = {layer, below.extent.page_count, below.checksum.value_or(0)};
    }
  }
  const Layer& layer = *encoding_->layer;
  const auto [page_bytes, page_count] = layer.extent;
  const auto [kept_count, larger_count] = std::minmax(layer.extent.page_count,
                                                      encoding_->old_page_count);
  std::vector<uint32_t>& numbers = encoding_->numbers;
  for (const auto& [number, image] : layer.pages) {
    if (number < kept_count) numbers.push_back(number);
  }
  for (uint32_t number = kept_count; number < larger_count; ++number) {
    if (!IsLockPage(number, page_bytes)) numbers.push_back(number);
  }
  std::ranges::sort(numbers, std::greater());
  before_.resize(page_bytes);
  after_.resize(page_bytes);
  AppendVarint(page_bytes, &output_);
  AppendVarint(page_count, &output_);
  AppendVarint(layer.is_whole ? 1 : 0, &output_);
  return Status::Ok();
}

Status PageLog::EncodePage(uint32_t number, PageStore::View* committed) {
  const Extent extent = encoding_->layer->extent;
  const bool existed = number < encoding_->old_page_count;
  const bool exists = number < extent.page_count;
  const StatusOr<Version> before =
      existed ? VersionOf(number, encoded_count_, committed, &before_) : Zeros(extent.page_bytes);
  RETURN_IF_ERROR(before.status());
  const StatusOr<Version> after =
      exists ? VersionOf(number, encoded_count_ + 1, committed, &after_) : Version{};
  RETURN_IF_ERROR(after.status());
  steps_.clear();
  if (exists) AppendPageDiff(WithoutSeal(before->bytes), WithoutSeal(after->bytes), &steps_);
  if (existed && exists && steps_.empty()) return Status::Ok();
  encoding_->checksum += after->hash - before->hash;
  AppendVarint(uint64_t{number} + 1, &output_);
  AppendVarint(steps_.size(), &output_);
  output_.insert(output_.end(), steps_.begin(), steps_.end());
  return Status::Ok();
}

}  // namespace clustor
