#include "pages/checkpoint.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "base/planted_bug.h"
#include "pages/invariant.h"

namespace clustor {
namespace {

// Neighbouring pages are read or written with one call.
constexpr size_t kRunBytesMax = 256 * 1024;
// Each round adds up to two sectors to the journal, which no freed page pays for. So rounds are
// smaller than this only for lack of space.
constexpr int64_t kRoundBytesMin = 256 * 1024;

}  // namespace

PageImage::Pointer Checkpoint::Find(uint32_t number) const {
  const auto found = plan_.pages.find(number);
  return found == plan_.pages.end() ? nullptr : found->second;
}

StatusOr<PageStore::Progress> Checkpoint::Continue(uint64_t bytes_max) {
  using Progress = PageStore::Progress;
  bytes_left_ = static_cast<int64_t>(bytes_max);
  if (step_ == Step::kBegin) RETURN_IF_ERROR(Begin());
  if (step_ == Step::kSaveOldPages) RETURN_IF_ERROR(SaveOldPages());
  if (step_ == Step::kActivate) {
    const StatusOr<bool> is_active = Activate();
    RETURN_IF_ERROR(is_active.status());
    if (!*is_active) return Progress::kReaderInTheWay;
  }
  if (step_ == Step::kWriteNewPages) RETURN_IF_ERROR(WriteNewPages());
  if (step_ != Step::kCommit) return Progress::kMore;
  RETURN_IF_ERROR(Commit());
  return Progress::kDone;
}

Status Checkpoint::Begin() {
  Env* const env = store_->options_.env;
  RETURN_IF_ERROR(sealer_.BeginWriting(env));
  StatusOr<JournalWriter> journal =
      JournalWriter::Create(env, store_->path(), plan_.page_bytes, plan_.old_page_count);
  RETURN_IF_ERROR(journal.status());
  journal_.emplace(std::move(*journal));
  numbers_.reserve(plan_.pages.size());
  for (const auto& [number, image] : plan_.pages) {
    numbers_.push_back(number);
    if (image->is_on_disk()) temporary_bytes_ += plan_.page_bytes;
  }
  std::ranges::sort(numbers_);
  INVARIANT(P14, numbers_.front() == 0);
  INVARIANT(P14, numbers_.back() < plan_.page_count);
  for (uint32_t number = plan_.old_page_count; number < plan_.page_count; ++number) {
    INVARIANT(P14, plan_.pages.contains(number) || IsLockPage(number, plan_.page_bytes));
  }
  step_ = Step::kSaveOldPages;

  const uint32_t epoch = sealer_.epoch();
  const MutexLock lock(&store_->mutex_);
  if (epoch != store_->scan_epoch_) store_->scan_epoch_ = 0;
  if (epoch != store_->coming_epoch_) store_->coming_epoch_ = 0;
  store_->newest_epoch_ = std::max(store_->newest_epoch_, epoch);
  store_->oldest_epoch_ = std::min(store_->oldest_epoch_, epoch);
  const bool is_uniform = epoch == plan_.uniform_epoch || plan_.old_page_count == 0;
  oldest_epoch_ = is_uniform ? epoch : store_->oldest_epoch_;
  return Status::Ok();
}

std::optional<int64_t> Checkpoint::RoundBytes() const {
  if (temporary_bytes_ == 0) return std::nullopt;
  const StatusOr<uint64_t> free_bytes =
      store_->options_.env->FreeBytes(DirectoryOf(store_->path()));
  // Each page takes its size once more, in the journal or at the end of the file.
  const auto page_count = numbers_.end() - std::ranges::lower_bound(numbers_, saved_end_);
  const uint64_t needed_bytes = static_cast<uint64_t>(page_count) * plan_.page_bytes;
  // Half of the free space is left to the log and to further commits.
  if (!free_bytes.ok() || needed_bytes <= *free_bytes / 2) return std::nullopt;
  // A checkpoint that cannot end must fail before it keeps readers out.
  if (!is_writing_file_ && needed_bytes > *free_bytes + temporary_bytes_) return std::nullopt;
  return static_cast<int64_t>(std::max<uint64_t>(*free_bytes / 2, plan_.page_bytes));
}

Status Checkpoint::SaveOldPages() {
  // First what an earlier call has found no room for.
  if (saved_end_ > 0) RETURN_IF_ERROR(journal_->Sync());
  const std::optional<int64_t> round_bytes = RoundBytes();
  if (round_bytes) bytes_left_ = std::min(std::max(bytes_left_, kRoundBytesMin), *round_bytes);
  const size_t page_bytes = plan_.page_bytes;
  const std::span<const uint32_t> rest(std::ranges::lower_bound(numbers_, saved_end_),
                                       numbers_.end());
  plan_.file->Prefetch(rest.first(std::min<uint64_t>(rest.size(), bytes_left_ / page_bytes)),
                       page_bytes);
  while (bytes_left_ > 0 && NextPage(saved_end_) < plan_.old_page_count) {
    const uint32_t first = NextPage(saved_end_);
    RETURN_IF_ERROR(SaveRun(first, RunLength(first, plan_.old_page_count)));
  }
  RETURN_IF_ERROR(journal_->Sync());
  const uint32_t next = NextPage(saved_end_);
  if (next >= plan_.old_page_count && next < plan_.page_count) {
    const int64_t count = round_bytes ? 1 + bytes_left_ / plan_.page_bytes : plan_.page_count;
    const auto end = static_cast<uint32_t>(std::min<int64_t>(plan_.page_count, next + count));
    RETURN_IF_ERROR(ReserveSpace(end));
    saved_end_ = end;
  }
  if (round_bytes || is_last_round()) step_ = Step::kActivate;
  return Status::Ok();
}

uint32_t Checkpoint::RunLength(uint32_t first, uint32_t end) const {
  const int64_t bytes_max = std::min<int64_t>(bytes_left_, kRunBytesMax);
  uint32_t count = 1;
  while (int64_t{count} * plan_.page_bytes < bytes_max && first + count < end &&
         NextPage(first + count) == first + count) {
    ++count;
  }
  return count;
}

Status Checkpoint::ReserveSpace(uint32_t page_count) {
  // Readers ignore what follows the last page, but an empty file must stay empty.
  if (plan_.old_page_count == 0) return Status::Ok();
  File* const file = plan_.file->get();
  const StatusOr<uint64_t> bytes = file->Bytes();
  RETURN_IF_ERROR(bytes.status());
  const uint64_t wanted = uint64_t{page_count} * plan_.page_bytes;
  const Status allocated = *bytes < wanted ? file->Allocate(wanted) : Status::Ok();
  // A failed allocation may have taken all the space that there was.
  if (allocated.IsShortage()) RETURN_IF_ERROR(file->Truncate(*bytes));
  return allocated;
}

StatusOr<bool> Checkpoint::Activate() {
  const StatusOr<bool> is_alone = plan_.file->ExcludeReaders();
  if (!is_alone.ok() || !*is_alone) return is_alone;
  RETURN_IF_ERROR(journal_->Activate());
  step_ = Step::kWriteNewPages;
  is_writing_file_ = true;
  const MutexLock lock(&store_->mutex_);
  // The seals of the pages that are cut off are known only in the last round.
  if (is_last_round() || plan_.page_count > plan_.old_page_count) {
    store_->seals_.Resize(plan_.page_count);
  }
  return true;
}

uint32_t Checkpoint::NextPage(uint32_t number) const {
  const auto next = std::ranges::lower_bound(numbers_, number);
  if (next != numbers_.end()) return *next;
  const uint32_t cut = std::max(number, plan_.page_count);
  return IsLockPage(cut, plan_.page_bytes) ? cut + 1 : cut;
}

Status Checkpoint::SaveRun(uint32_t first, uint32_t count) {
  const size_t page_bytes = plan_.page_bytes;
  run_.resize(count * page_bytes);
  RETURN_IF_ERROR(plan_.file->ReadAt(uint64_t{first} * page_bytes, run_));
  for (uint32_t number = first; number < first + count; ++number) {
    const ConstPage page = ConstPage(run_).subspan((number - first) * page_bytes, page_bytes);
    RETURN_IF_ERROR(Retire(number, page));
    // The file is cut only after the commit.
    if (number < plan_.page_count) journal_->Add(number, page);
    saved_end_ = number + 1;
    bytes_left_ -= plan_.page_bytes;
  }
  return Status::Ok();
}

Status Checkpoint::Retire(uint32_t number, ConstPage stored) {
  const PageImage::Pointer planned = Find(number);
  const MutexLock lock(&store_->mutex_);
  if (planned && planned->patch()) {
    opened_.assign(stored.begin(), stored.end());
    RETURN_IF_ERROR(store_->OpenStored(number, opened_));
  }
  // Damage in a page that is replaced as a whole does not stop the checkpoint.
  if (!store_->seals_.Knows(number)) store_->seals_.Observe(number, sealer_.SealOf(stored));
  // Views are in the order of their commits, so those that share a version are neighbours.
  PageImage::Pointer original;
  PageImage::Pointer copy;
  for (PageStore::View* view : store_->views_) {
    const auto preserved = view->preserved_.find(number);
    if (preserved == view->preserved_.end()) continue;
    PageImage::Pointer& image = preserved->second;
    const bool is_earlier_patch = image && image != planned && image->patch() &&
                                  image->patch()->generation() < store_->generation_;
    if (image != nullptr && !is_earlier_patch) continue;
    if (copy == nullptr || image != original) {
      StatusOr<PageImage::Pointer> made = CopyForView(number, stored, image.get());
      RETURN_IF_ERROR(made.status());
      copy = std::move(*made);
    }
    original = std::exchange(image, copy);
  }
  return Status::Ok();
}

StatusOr<PageImage::Pointer> Checkpoint::CopyForView(uint32_t number, ConstPage stored,
                                                     const PageImage* patched) {
  opened_.assign(stored.begin(), stored.end());
  const Status status = store_->OpenStored(number, opened_);
  if (!status.ok()) return std::make_shared<const PageImage>(status);
  if (patched != nullptr) RETURN_IF_ERROR(patched->patch()->ApplyTo(opened_));
  return store_->NewImage(number, opened_, PageStore::Origin::kFile);
}

Status Checkpoint::WriteNewPages() {
  auto next = std::ranges::lower_bound(numbers_, written_end_);
  const auto end = std::ranges::lower_bound(numbers_, saved_end_);
  if (next != end && bytes_left_ <= 0) return Status::Ok();
  std::vector<uint32_t> expanded;
  while (next != end && bytes_left_ > 0) {
    const uint32_t count = RunLength(*next, *std::prev(end) + 1);
    RETURN_IF_ERROR(WriteRun(*next, count, &expanded));
    next += count;
    if (expanded.size() * plan_.page_bytes >= kRunBytesMax) ReleaseExpanded(&expanded);
  }
  ReleaseExpanded(&expanded);
  const bool is_complete = next == end && is_last_round();
  if (is_complete) RETURN_IF_ERROR(WriteFirstPage());
  if (!IsPlanted(PlantedBug::kSkipNewPagesSync)) RETURN_IF_ERROR(SyncOnce(plan_.file->get()));
  if (is_complete) {
    step_ = Step::kCommit;
  } else if (next == end) {
    ReleaseWrittenPages();
    step_ = Step::kSaveOldPages;
  }
  return Status::Ok();
}

Status Checkpoint::WriteRun(uint32_t first, uint32_t count, std::vector<uint32_t>* expanded) {
  const size_t page_bytes = plan_.page_bytes;
  run_.resize(count * page_bytes);
  bool has_old_pages = false;
  for (uint32_t number = first; number < first + count; ++number) {
    const Page rest = Page(run_).subspan((number - first) * page_bytes);
    const Page page = rest.first(page_bytes);
    const PageImage::Pointer image = Find(number);
    if (image->patch() == nullptr) {
      RETURN_IF_ERROR(image->Read(page));
    } else {
      if (!std::exchange(has_old_pages, true)) {
        RETURN_IF_ERROR(plan_.file->ReadAt(uint64_t{number} * page_bytes, rest));
      }
      RETURN_IF_ERROR(Expand(number, *image, page));
      expanded->push_back(number);
    }
    RETURN_IF_ERROR(sealer_.Seal(number, page));
    const MutexLock lock(&store_->mutex_);
    store_->seals_.Replace(number, sealer_.SealOf(page));
  }
  RETURN_IF_ERROR(plan_.file->get()->WriteAt(uint64_t{first} * page_bytes, run_));
  written_end_ = first + count;
  bytes_left_ -= std::ssize(run_);
  return Status::Ok();
}

Status Checkpoint::Expand(uint32_t number, const PageImage& patched, Page page) {
  {
    const MutexLock lock(&store_->mutex_);
    RETURN_IF_ERROR(store_->OpenStored(number, page));
  }
  RETURN_IF_ERROR(patched.patch()->ApplyTo(page));
  INVARIANT(P13, PageHash(number, page) == patched.hash);
  auto whole = std::make_shared<const PageImage>(store_->options_.host, page);
  const MutexLock lock(&store_->mutex_);
  Substitute(number, std::move(whole));
  return Status::Ok();
}

void Checkpoint::ReleaseExpanded(std::vector<uint32_t>* expanded) {
  if (expanded->empty()) return;
  const MutexLock lock(&store_->mutex_);
  for (const uint32_t number : *expanded) Substitute(number, nullptr);
  ++store_->file_version_;
  expanded->clear();
}

void Checkpoint::Substitute(uint32_t number, PageImage::Pointer image) {
  PageImage::Pointer& planned = plan_.pages.at(number);
  for (PageStore::View* view : store_->views_) {
    const auto preserved = view->preserved_.find(number);
    if (preserved != view->preserved_.end() && preserved->second == planned) {
      preserved->second = image;
    }
  }
  planned = std::move(image);
}

void Checkpoint::ReleaseWrittenPages() {
  std::vector<PageImage::Pointer> released;
  {
    const MutexLock lock(&store_->mutex_);
    auto next = std::ranges::lower_bound(numbers_, std::exchange(released_end_, written_end_));
    for (; next != numbers_.end() && *next < written_end_; ++next) {
      released.push_back(std::exchange(plan_.pages.at(*next), nullptr));
      if (released.back() && released.back()->is_on_disk()) temporary_bytes_ -= plan_.page_bytes;
    }
    ++store_->file_version_;
  }
  released.clear();
  store_->CompactTemporaryFiles();
}

Status Checkpoint::WriteFirstPage() {
  FileSummary summary{.oldest_epoch = oldest_epoch_};
  {
    const MutexLock lock(&store_->mutex_);
    summary.seal_sum = store_->seals_.sum();
  }
  std::vector<std::byte> page(plan_.page_bytes);
  RETURN_IF_ERROR(Find(0)->Read(page));
  RETURN_IF_ERROR(sealer_.Seal(0, page, summary));
  return plan_.file->get()->WriteAt(0, page);
}

Status Checkpoint::Commit() {
  RETURN_IF_ERROR(journal_->Deactivate());
  if (plan_.page_count < plan_.old_page_count) {
    RETURN_IF_ERROR(plan_.file->get()->Truncate(uint64_t{plan_.page_count} * plan_.page_bytes));
  }
  plan_.file->AdmitReaders();
  const MutexLock lock(&store_->mutex_);
  store_->oldest_epoch_ = oldest_epoch_;
  return Status::Ok();
}

}  // namespace clustor
