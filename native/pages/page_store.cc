#include "pages/page_store.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "os/thread.h"
#include "pages/checkpoint.h"

namespace clustor {
namespace {

StatusOr<std::vector<std::byte>> ReadStart(File* file) {
  std::vector<std::byte> start(kPageBytesMax);
  const StatusOr<size_t> bytes = file->ReadAt(0, start);
  RETURN_IF_ERROR(bytes.status());
  start.resize(*bytes);
  return start;
}

// A process that ends between creating a temporary file and unlinking it leaves an empty one.
Status RemoveTemporaryFiles(Env* env, const std::string& path) {
  const std::string directory = DirectoryOf(path);
  const StatusOr<std::vector<std::string>> names = env->ListDirectory(directory);
  RETURN_IF_ERROR(names.status());
  const std::string prefix = path.substr(directory.size() + 1) + kTemporarySuffix;
  for (const std::string& name : *names) {
    if (name.starts_with(prefix)) RETURN_IF_ERROR(env->RemoveFile(directory + "/" + name));
  }
  return Status::Ok();
}

std::string NameOfPage(uint32_t number) { return "page " + std::to_string(uint64_t{number} + 1); }

}  // namespace

StatusOr<PageFormat> InspectDatabase(Env* env, const std::string& path) {
  RETURN_IF_ERROR(RecoverDatabase(env, path));
  const StatusOr<bool> exists = env->FileExists(path);
  RETURN_IF_ERROR(exists.status());
  if (!*exists) return PageFormat::kEmpty;
  const StatusOr<std::unique_ptr<File>> file = env->OpenFile(path, OpenMode::kReadOnly);
  RETURN_IF_ERROR(file.status());
  const StatusOr<std::vector<std::byte>> start = ReadStart(file->get());
  RETURN_IF_ERROR(start.status());
  return FormatOf(*start);
}

StatusOr<std::shared_ptr<PageStore>> PageStore::Open(PageStoreOptions options) {
  const auto store = std::make_shared<PageStore>(std::move(options));
  if (!store->options_.is_probe) RETURN_IF_ERROR(store->Load());
  return store;
}

Status PageStore::Load() {
  const MutexLock lock(&mutex_);
  RETURN_IF_ERROR(RecoverDatabase(options_.env, path()));
  StatusOr<std::shared_ptr<LockedFile>> file = LockedFile::Open(options_.env, path());
  RETURN_IF_ERROR(file.status());
  file_ = std::move(*file);
  RETURN_IF_ERROR(RemoveTemporaryFiles(options_.env, path()));
  StatusOr<std::vector<std::byte>> start = ReadStart(file_->get());
  RETURN_IF_ERROR(start.status());
  const StatusOr<uint64_t> bytes = file_->get()->Bytes();
  RETURN_IF_ERROR(bytes.status());
  if (!start->empty()) return LoadFirstPage(*start, *bytes);
  secrecy_ = options_.secrecy;
  RETURN_IF_ERROR(options_.env->RandomBytes(salt_));
  sealer_.emplace(keys(), salt_);
  if (secrecy_ == Secrecy::kReadable) return Status::Ok();
  oldest_epoch_ = newest_epoch_ = ActiveEpoch();
  return sealer_->RequireKey(oldest_epoch_);
}

Status PageStore::LoadFirstPage(Page start, uint64_t file_bytes) {
  const PageFormat format = FormatOf(start);
  const bool is_sealed = format == PageFormat::kChecksummed || format == PageFormat::kEncrypted;
  const uint32_t page_bytes = is_sealed ? PageBytesOf(start) : 0;
  if (page_bytes == 0 || page_bytes > start.size()) {
    return DamagedFile(path(), "its header is invalid");
  }
  const Page page = start.first(page_bytes);
  if (format == PageFormat::kEncrypted) {
    secrecy_ = Secrecy::kEncrypted;
    salt_ = SaltOf(page);
  }
  sealer_.emplace(keys(), salt_);
  const FileSummary summary = sealer_->SummaryOf(page);
  newest_epoch_ = sealer_->EpochOf(page);
  oldest_epoch_ = summary.oldest_epoch;
  const StatusOr<bool> is_intact = sealer_->Open(0, page);
  RETURN_IF_ERROR(is_intact.status());
  if (!*is_intact) {
    const Status damage =
        Noted(DamagedFile(path(), NameOfPage(0) + " does not match its checksum"));
    if (!may_use_damaged()) return damage;
  }
  if (secrecy_ == Secrecy::kEncrypted) RETURN_IF_ERROR(sealer_->RequireKey(oldest_epoch_));
  extent_ = {page_bytes, PageCountOf(page)};
  const bool is_cut_off = file_bytes / page_bytes < extent_.page_count && !options_.is_salvage;
  if (extent_.page_count == 0 || is_cut_off) {
    return DamagedFile(path(), "it is shorter than its header says");
  }
  first_page_ = std::make_shared<const PageImage>(options_.host, page);
  const StatusOr<uint32_t> page_count = LoadPositionPage(file_bytes);
  RETURN_IF_ERROR(page_count.status());
  seals_.Reset(*page_count, summary.seal_sum);
  seals_.Observe(0, 0);
  const uint64_t lock_page = kLockByteOffset / page_bytes;
  if (lock_page < *page_count) seals_.Observe(static_cast<uint32_t>(lock_page), 0);
  // An unfinished checkpoint may have reserved space that the replay of the log needs first.
  const uint64_t used_bytes = uint64_t{*page_count} * page_bytes;
  return logs_pages() && file_bytes > used_bytes ? file_->get()->Truncate(used_bytes)
                                                 : Status::Ok();
}

// Without that page, the file may go on with reserved space or with pages that were cut off. The
// engine's header says whether there should be one.
StatusOr<uint32_t> PageStore::LoadPositionPage(uint64_t file_bytes) {
  const uint32_t number = PositionPageNumber(extent_.page_count, extent_.page_bytes);
  if (number >= file_bytes / extent_.page_bytes) return extent_.page_count;
  std::vector<std::byte> page(extent_.page_bytes);
  RETURN_IF_ERROR(file_->ReadPage(number, page));
  const StatusOr<bool> is_intact = sealer_->Open(number, page);
  if (!is_intact.ok() || (!*is_intact && !may_use_damaged())) return extent_.page_count;
  const ConstPage first_page = damage_.ok() ? first_page_->bytes() : ConstPage();
  position_ = DecodePositionPage(page, first_page).value_or(LogPosition());
  return logs_pages() ? number + 1 : extent_.page_count;
}

void PageStore::SetPosition(uint64_t checksum, ConstPage bytes) {
  position_.checksum = checksum;
  position_.bytes.assign(bytes.begin(), bytes.end());
  changed_[0] = first_page_;
}

uint32_t PageStore::AddPositionPage(PageImages* pages) const {
  if (!logs_pages()) return extent_.page_count;
  const uint32_t number = PositionPageNumber(extent_.page_count, extent_.page_bytes);
  const std::vector<std::byte> page = EncodePositionPage(position_, first_page_->bytes());
  (*pages)[number] = std::make_shared<const PageImage>(options_.host, page);
  return number + 1;
}

PageStoreStatus PageStore::status() {
  const MutexLock lock(&mutex_);
  return {
      changed_.size() * uint64_t{extent_.page_bytes}, oldest_epoch_, extent_, position_, damage_,
      {lost_pages_.begin(), lost_pages_.end()}};
}

Status PageStore::OpenStored(uint32_t number, Page page) {
  const uint32_t seal = number == 0 ? 0 : sealer_->SealOf(page);
  const uint32_t epoch = sealer_->EpochOf(page);
  // A flipped bit must not pass for a missing key. After the active epoch has gone down, the first
  // page does not have the newest one.
  const bool has_valid_epoch =
      epoch >= oldest_epoch_ && (epoch <= newest_epoch_ || sealer_->RequireKey(epoch).ok());
  const StatusOr<bool> is_intact = has_valid_epoch ? sealer_->Open(number, page) : false;
  RETURN_IF_ERROR(is_intact.status());
  if (!*is_intact) {
    if (!options_.is_salvage) return Damaged(NameOfPage(number) + " does not match its checksum");
    // Its seal may be intact, and then still shows whether the other pages are current.
    if (number != 0) lost_pages_.insert(number);
    std::ranges::fill(page, std::byte{0});
  }
  if (!seals_.Observe(number, seal)) {
    return Damaged("the disk has lost a write of " + NameOfPage(number));
  }
  return seals_.IsConsistent() ? Status::Ok() : Damaged("the disk has lost a write of some page");
}

Status PageStore::Damaged(const std::string& why) {
  Status damage = Noted(DamagedFile(path(), why));
  return options_.is_salvage ? Status::Ok() : damage;
}

Status PageStore::Noted(Status status) {
  if (status.code() == StatusCode::kSnapshotCorrupt && damage_.ok()) damage_ = status;
  return status;
}

void PageStore::NoteDamage(const std::string& why) {
  const MutexLock lock(&mutex_);
  if (damage_.ok()) damage_ = DamagedFile(path(), why);
}

bool PageStore::BeginCheckpoint() {
  const MutexLock lock(&mutex_);
  if (checkpoint_ != nullptr || changed_.empty() || file_ == nullptr) return false;
  changed_[0] = first_page_;
  const uint32_t page_count = AddPositionPage(&changed_);
  checkpoint_ = std::make_shared<Checkpoint>(
      this, Checkpoint::Plan{.pages = std::exchange(changed_, {}),
                             .page_bytes = extent_.page_bytes,
                             .page_count = page_count,
                             .old_page_count = seals_.page_count(),
                             .uniform_epoch = std::exchange(coming_epoch_, 0),
                             .file = file_});
  ++generation_;
  evictable_ = {};
  spill_ = nullptr;
  return true;
}

StatusOr<PageStore::Progress> PageStore::ContinueCheckpoint(uint64_t bytes_max) {
  // Declared first: freeing its pages takes time, and must not hold the mutex.
  std::shared_ptr<Checkpoint> checkpoint;
  {
    const MutexLock lock(&mutex_);
    RETURN_IF_ERROR(failure_);
    checkpoint = checkpoint_;
  }
  if (checkpoint == nullptr) return Progress::kDone;
  const StatusOr<Progress> progress = checkpoint->Continue(bytes_max);
  {
    const MutexLock lock(&mutex_);
    const Status status = Noted(progress.status());
    // A damaged page leaves the other pages readable.
    const bool is_repeatable = status.IsShortage() || status.code() == StatusCode::kSnapshotCorrupt;
    if (!is_repeatable && failure_.ok()) failure_ = status;
    if (!progress.ok() || *progress != Progress::kDone) return progress;
    checkpoint_ = nullptr;
    ++file_version_;
  }
  checkpoint = nullptr;
  // One page that a view has preserved would otherwise keep its whole file.
  CompactTemporaryFiles();
  return progress;
}

StatusOr<PageStore::Progress> PageStore::AdvanceCheckpoint(uint64_t bytes_max,
                                                           uint32_t reader_wait_ms) {
  constexpr uint32_t kReaderPollMs = 2;
  for (uint32_t waited_ms = 0;;) {
    const StatusOr<Progress> progress = ContinueCheckpoint(bytes_max);
    if (progress.ok() && *progress == Progress::kReaderInTheWay && waited_ms < reader_wait_ms) {
      SleepMs(kReaderPollMs);
      waited_ms += kReaderPollMs;
      continue;
    }
    const MutexLock lock(&mutex_);
    if (checkpoint_ == nullptr || file_ == nullptr) return progress;
    if (!checkpoint_->is_writing_file()) file_->AdmitReaders();
    if (!checkpoint_->is_writing_file() || !progress.ok()) return progress;
  }
}

StatusOr<uint32_t> PageStore::Scan(uint32_t first, uint64_t bytes_max, ScanMode mode) {
  std::vector<std::byte> page;
  std::shared_ptr<LockedFile> file;
  uint32_t page_count = 0;
  {
    const MutexLock lock(&mutex_);
    RETURN_IF_ERROR(failure_);
    if (!options_.is_salvage) RETURN_IF_ERROR(damage_);
    page.resize(extent_.page_bytes);
    page_count = seals_.page_count();
    file = file_;
    // A checkpoint that is running may have an older key.
    if (mode == ScanMode::kReencrypt && first == 0) scan_epoch_ = checkpoint_ ? 0 : ActiveEpoch();
  }
  if (page_count == 0) return 0;
  const uint64_t count_max = std::max<uint64_t>(1, bytes_max / page.size());
  const auto end = static_cast<uint32_t>(std::min<uint64_t>(page_count, first + count_max));
  if (mode == ScanMode::kScrub) {
    file->get()->DropCache(uint64_t{first} * page.size(), count_max * page.size());
  }
  for (uint32_t number = first; number < end; ++number) {
    if (!IsLockPage(number, page.size())) RETURN_IF_ERROR(ScanPage(number, page, mode));
  }
  if (end < page_count) return end;
  const MutexLock lock(&mutex_);
  if (mode == ScanMode::kReencrypt && scan_epoch_ != 0 && failure_.ok()) {
    coming_epoch_ = std::exchange(scan_epoch_, 0);
    changed_[0] = first_page_;
  }
  return 0;
}

Status PageStore::ScanPage(uint32_t number, Page page, ScanMode mode) {
  std::optional<uint64_t> version_at_read;
  for (;;) {
    std::shared_ptr<LockedFile> file;
    {
      const MutexLock lock(&mutex_);
      RETURN_IF_ERROR(failure_);
      const bool is_replaced = checkpoint_ != nullptr && checkpoint_->Replaces(number);
      if (is_replaced || number >= seals_.page_count()) return Status::Ok();
      if (version_at_read == file_version_) {
        const bool is_due = mode == ScanMode::kReencrypt && sealer_->EpochOf(page) != scan_epoch_;
        RETURN_IF_ERROR(OpenStored(number, page));
        if (!is_due || number >= extent_.page_count || Newest(number)) return Status::Ok();
        StatusOr<PageImage::Pointer> image = NewImage(number, page, Origin::kFile);
        if (image.ok()) changed_[number] = std::move(*image);
        return image.status();
      }
      version_at_read = file_version_;
      file = file_;
    }
    RETURN_IF_ERROR(file->ReadPage(number, page));
  }
}

void PageStore::Close() {
  const MutexLock lock(&mutex_);
  failure_ = Status(StatusCode::kClosed, "the database is closed");
  file_ = nullptr;
  checkpoint_ = nullptr;
  first_page_ = nullptr;
  spill_ = nullptr;
  changed_.clear();
  evictable_ = {};
  position_ = {};
  ahead_.Clear();
}

std::shared_ptr<const KeyHolder> PageStore::keys() const {
  if (secrecy_ == Secrecy::kReadable) return nullptr;
  return {options_.host, &options_.host->keys};
}

uint32_t PageStore::ActiveEpoch() const {
  const std::shared_ptr<const KeyRing> ring = keys() ? keys()->Get() : nullptr;
  return ring == nullptr ? 0 : ring->active_dek();
}

}  // namespace clustor
