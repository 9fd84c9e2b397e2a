// PageLog: from a layer to its changes.
#include <algorithm>
#include <functional>

#include "base/coding.h"
#include "pages/invariant.h"
#include "pages/page_diff.h"
#include "pages/page_log.h"

namespace clustor {
namespace {

// Bounds the time of one piece, also for the replica that decodes it.
constexpr uint64_t kPieceWorkBytesMax = 2 * 1024 * 1024;

}  // namespace

StatusOr<PageLog::Piece> PageLog::Encode(Page into) {
  const bool is_first = !encoding_;
  RETURN_IF_ERROR(PrepareEncoding());
  if (is_first) EncodeHead();
  Encoding& encoding = *encoding_;
  std::vector<std::byte>& output = encoding.output;
  const size_t page_bytes = encoding.layer->extent.page_bytes;
  before_.resize(page_bytes);
  after_.resize(page_bytes);
  PageStore::View committed(store_);
  for (uint64_t work_bytes = 0; !encoding.numbers.empty(); work_bytes += page_bytes) {
    if (output.size() >= into.size() || work_bytes >= kPieceWorkBytesMax) break;
    RETURN_IF_ERROR(EncodePage(encoding.numbers.back(), &committed));
    encoding.numbers.pop_back();
  }
  if (encoding.numbers.empty() && !encoding.has_ended) {
    AppendVarint(0, &output);
    output.resize(output.size() + sizeof(uint64_t));
    Store64(&output[output.size() - sizeof(uint64_t)], encoding.checksum);
    encoding.has_ended = true;
  }
  const size_t count = std::min(into.size(), output.size());
  std::copy_n(output.begin(), count, into.begin());
  output.erase(output.begin(), output.begin() + static_cast<std::ptrdiff_t>(count));
  if (!encoding.has_ended || !output.empty()) return Piece{count, false};
  // A layer from another node has been decoded before.
  INVARIANT(P13, encoding.layer->checksum.value_or(encoding.checksum) == encoding.checksum);
  encoding.layer->checksum = encoding.checksum;
  encoding.layer->is_encoded = true;
  encoding_.reset();
  return Piece{count, true};
}

// Between two pieces, a layer below may be promoted, or a commit of the store may end all layers.
Status PageLog::PrepareEncoding() {
  const MutexLock lock(&store_->mutex_);
  const auto& layers = store_->ahead_.layers();
  size_t depth = layers.size();
  while (depth > 0 && !layers[depth - 1]->is_encoded) --depth;
  if (depth == layers.size() || (encoding_ && encoding_->layer != layers[depth])) {
    encoding_.reset();
    return Status(StatusCode::kInvalidArgument, "there is no layer to encode");
  }
  if (!encoding_) {
    const std::shared_ptr<Layer>& layer = layers[depth];
    if (layer->is_whole) {
      encoding_ = {layer, 0, 0};
    } else if (depth == 0) {
      encoding_ = {layer, store_->extent_.page_count, store_->position_.checksum};
    } else {
      const Layer& below = *layers[depth - 1];
      INVARIANT(P13, below.checksum.has_value());
      encoding_ = {layer, below.extent.page_count, *below.checksum};
    }
    layer->base_checksum = encoding_->checksum;
  }
  encoding_->depth = depth;
  return Status::Ok();
}

void PageLog::EncodeHead() {
  const Layer& layer = *encoding_->layer;
  const auto [page_bytes, page_count] = layer.extent;
  const auto [kept_count, larger_count] =
      std::minmax(layer.extent.page_count, encoding_->old_page_count);
  std::vector<uint32_t>& numbers = encoding_->numbers;
  for (const auto& [number, image] : layer.pages) {
    if (number < kept_count) numbers.push_back(number);
  }
  for (uint32_t number = kept_count; number < larger_count; ++number) {
    if (!IsLockPage(number, page_bytes)) numbers.push_back(number);
  }
  std::ranges::sort(numbers, std::greater());
  AppendVarint(page_bytes, &encoding_->output);
  AppendVarint(page_count, &encoding_->output);
  AppendVarint(layer.is_whole ? 1 : 0, &encoding_->output);
}

Status PageLog::EncodePage(uint32_t number, PageStore::View* committed) {
  const Extent extent = encoding_->layer->extent;
  const bool existed = number < encoding_->old_page_count;
  const bool exists = number < extent.page_count;
  const StatusOr<Version> before =
      existed ? VersionOf(number, encoding_->depth, committed, &before_) : Zeros(extent.page_bytes);
  RETURN_IF_ERROR(before.status());
  const StatusOr<Version> after =
      exists ? VersionOf(number, encoding_->depth + 1, committed, &after_) : Version{};
  RETURN_IF_ERROR(after.status());
  steps_.clear();
  if (exists) AppendPageDiff(WithoutSeal(before->bytes), WithoutSeal(after->bytes), &steps_);
  if (existed && after->image) encoding_->layer->NoteSteps(number, *after->image, steps_);
  if (existed && exists && steps_.empty()) return Status::Ok();
  encoding_->checksum += after->hash - before->hash;
  AppendVarint(uint64_t{number} + 1, &encoding_->output);
  AppendVarint(steps_.size(), &encoding_->output);
  encoding_->output.insert(encoding_->output.end(), steps_.begin(), steps_.end());
  return Status::Ok();
}

}  // namespace clustor
