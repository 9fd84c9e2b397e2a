#include "pages/page_file_writer.h"

#include <utility>

#include "pages/position_page.h"

namespace clustor {
namespace {

// One long sync at the end would hold up those of the log.
constexpr uint64_t kSyncBytes = 4 * 1024 * 1024;

}  // namespace

StatusOr<std::shared_ptr<PageFileWriter>> PageFileWriter::Open(
    Env* env, const std::string& path, std::shared_ptr<const KeyHolder> keys) {
  FileSalt salt;
  RETURN_IF_ERROR(env->RandomBytes(salt));
  PageSealer sealer(std::move(keys), salt);
  RETURN_IF_ERROR(sealer.BeginWriting(env));
  StatusOr<std::unique_ptr<File>> file = env->OpenFile(path, OpenMode::kReadWrite);
  RETURN_IF_ERROR(file.status());
  return std::make_shared<PageFileWriter>(path, std::move(*file), std::move(sealer));
}

Status PageFileWriter::Append(std::span<const std::byte> bytes) {
  pending_.insert(pending_.end(), bytes.begin(), bytes.end());
  if (page_count_ == 0) {
    if (pending_.size() < kDatabaseHeaderBytes) return Status::Ok();
    if (!HasRoomForSeals(pending_)) {
      return Status(StatusCode::kInvalidArgument, "the pages of the database cannot be sealed");
    }
    const uint32_t page_bytes = PageBytesOf(pending_);
    if (pending_.size() < page_bytes) return Status::Ok();
    first_page_.assign(pending_.begin(), pending_.begin() + page_bytes);
    pending_.erase(pending_.begin(), pending_.begin() + page_bytes);
    page_count_ = 1;
  }
  const size_t page_bytes = first_page_.size();
  const uint64_t offset = uint64_t{page_count_} * page_bytes;
  const Page pages = Page(pending_).first(pending_.size() / page_bytes * page_bytes);
  for (size_t at = 0; at < pages.size(); at += page_bytes, ++page_count_) {
    const Page page = pages.subspan(at, page_bytes);
    const uint32_t database_count = PageCountOf(first_page_);
    const bool counts = page_count_ < database_count ||
                        (page_count_ == PositionPageNumber(database_count, page_bytes) &&
                         DecodePositionPage(page, first_page_));
    RETURN_IF_ERROR(sealer_.Seal(page_count_, page));
    if (counts && !IsLockPage(page_count_, page_bytes)) seal_sum_ += sealer_.SealOf(page);
  }
  RETURN_IF_ERROR(file_->WriteAt(offset, pages));
  unsynced_bytes_ += pages.size();
  pending_.erase(pending_.begin(), pending_.begin() + std::ssize(pages));
  if (unsynced_bytes_ < kSyncBytes) return Status::Ok();
  unsynced_bytes_ = 0;
  return file_->SyncData();
}

Status PageFileWriter::Finish() {
  const uint32_t wanted_count = page_count_ == 0 ? 0 : PageCountOf(first_page_);
  if (wanted_count == 0 || page_count_ < wanted_count) {
    return DamagedFile(path_, "the copy of the database is shorter than its header says");
  }
  ClearWalMode(first_page_);
  RETURN_IF_ERROR(sealer_.Seal(0, first_page_, {seal_sum_, sealer_.epoch()}));
  RETURN_IF_ERROR(file_->WriteAt(0, first_page_));
  return file_->SyncData();
}

}  // namespace clustor
