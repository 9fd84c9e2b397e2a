// PageStore: a database file, and above it the pages that have changed since its last checkpoint.
//
//   transaction   the pages of a writer; a commit moves them to the next level
//   ahead         where the Raft log carries pages, those that it has not committed (page_log.h)
//   changed       committed pages: in memory, as patches (page_patch.h), or in a temporary file
//   frozen        those that the running checkpoint writes (checkpoint.h)
//   file          the state at some earlier commit
//
// A crash loses all but the file, and the Raft log repeats the rest. A reader has a View of one
// commit. Before a page changes, each open view gets its old version, so neither a commit nor a
// checkpoint waits for a reader. Any thread may call any method.
#pragma once

#include <atomic>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "base/status.h"
#include "os/env.h"
#include "os/mutex.h"
#include "pages/block_file.h"
#include "pages/journal.h"
#include "pages/layer_stack.h"
#include "pages/page_format.h"
#include "pages/page_image.h"
#include "pages/position_page.h"
#include "pages/read_ahead.h"
#include "pages/seal_table.h"

namespace clustor {

class Checkpoint;
class PageLog;

struct PageStoreOptions {
  Env* env = nullptr;
  std::string path;
  std::shared_ptr<PageHost> host;
  // For an empty file. Any other file keeps its format.
  Secrecy secrecy = Secrecy::kReadable;
  // The store is empty, and never touches the file. It shows whether a driver can use one, or
  // collects a database that replaces the file.
  bool is_probe = false;
  // For a copy of a damaged file, which gets no checkpoint. A page that fails its check is lost
  // instead of causing an error, and so are the logged changes to it. The first page and the
  // position page are used even then, unless they are encrypted.
  bool is_salvage = false;
};

struct PageStoreStatus {
  // Of the pages that the next checkpoint has to write.
  uint64_t changed_bytes = 0;
  uint32_t oldest_epoch = 0;
  Extent extent;
  LogPosition position;
  // The first damage that was found. That of a salvage is about other pages than the lost ones.
  Status damage;
  // Of a salvage: the pages whose bytes mean nothing, as far as they have been read.
  std::vector<uint32_t> lost_pages = {};
};

// Recovers the file if that is needed. Errors: kLocked, kIo.
StatusOr<PageFormat> InspectDatabase(Env* env, const std::string& path);

class PageStore : public std::enable_shared_from_this<PageStore> {
 public:
  // The database at one commit, with its holder's own writes. Threads may read it together, but one
  // that writes needs it to itself.
  class View {
   public:
    enum class Kind : uint8_t {
      // Its commits are discarded where the log carries pages.
      kCommitted,
      // The position page follows its last page.
      kCopy,
      // Reads through the layers, and commits to them.
      kAhead,
      // As kCommitted, but it keeps out no other writer, and never commits. A read of a page that
      // the system has not cached is only started, and fails with kLocked.
      kRehearsal,
    };

    explicit View(std::shared_ptr<PageStore> store, Kind kind = Kind::kCommitted);
    ~View();
    View(const View&) = delete;
    View& operator=(const View&) = delete;

    const Extent& extent() const { return transaction_ ? transaction_->extent : extent_; }
    uint64_t Bytes() const;
    // Returns how many bytes there were; the rest of `into` is zeroed. Seals read as zeros.
    // Errors: kSnapshotCorrupt, kKeyUnknownEpoch, kIo, kClosed.
    StatusOr<size_t> ReadAt(uint64_t offset, std::span<std::byte> into);

    // False while another view of its kind writes, or if there was a commit since it was opened.
    bool BeginWrite();
    bool is_writing() const { return transaction_.has_value(); }
    // REQUIRES for these three: is_writing(). A failed write leaves the page as it was.
    // Errors: a shortage; kInvalidArgument for anything but a whole page with room for its seal;
    // kLocked if it is ahead, and the layers have changed under it.
    Status WriteAt(uint64_t offset, ConstPage page);
    void Truncate(uint64_t bytes);
    // Cannot fail. The view then shows this commit, and is still the writer. If a PageLog has
    // changed the pages under the view, the commit is discarded.
    void Commit();
    // Discards what has not been committed.
    void EndWrite();

   private:
    friend class PageStore;
    friend class Checkpoint;
    friend class Draft;
    friend class PageLog;

    Status ReadPage(uint32_t number, Page page);
    // As LockedFile::ReadPage.
    Status ReadStored(const LockedFile& file, uint64_t file_version, uint32_t number, Page page);
    Status WriteTo(Layer* layer, uint64_t offset, ConstPage page);

    const std::shared_ptr<PageStore> store_;
    const bool is_ahead_;
    const bool is_rehearsal_;
    std::optional<Layer> transaction_;
    // Several threads may read one view, as the chunks of a copy do.
    Mutex read_mutex_;
    ReadAhead read_ahead_ GUARDED_BY(read_mutex_);
    // The `file_version_` of what has been read ahead.
    uint64_t read_version_ GUARDED_BY(read_mutex_) = 0;
    // The rest is changed only under the store's mutex.
    Extent extent_;
    uint64_t commit_count_ = 0;
    // The pages that later commits have changed. Null: the file still has this view's version.
    PageImages preserved_;
  };

  enum class Progress : uint8_t { kDone, kMore, kReaderInTheWay };
  enum class ScanMode : uint8_t {
    kVerify,
    kScrub,      // Reads from the disk, not from the system's cache.
    kReencrypt,  // Leaves each page of another key epoch to the next checkpoint.
  };

  // Errors: kLocked, kSnapshotCorrupt, kKeyUnknownEpoch, kIo.
  static StatusOr<std::shared_ptr<PageStore>> Open(PageStoreOptions options);
  explicit PageStore(PageStoreOptions options)
      : options_(std::move(options)),
        secrecy_(options_.is_probe ? options_.secrecy : Secrecy::kReadable) {}

  const std::string& path() const { return options_.path; }
  Secrecy secrecy() const { return secrecy_; }
  PageStoreStatus status() EXCLUDES(mutex_);
  // A temporary file that is as secret as the database.
  StatusOr<std::shared_ptr<BlockFile>> NewTemporaryFile() EXCLUDES(mutex_);
  // The length of all its temporary files.
  uint64_t TemporaryBytes() EXCLUDES(mutex_);
  // The size of the committed pages that take no disk space yet, and will in their checkpoint.
  uint64_t UnstoredBytes() EXCLUDES(mutex_);
  // How many reads of views that are ahead have waited long for the disk since the last call.
  uint32_t TakeSlowReadCount() { return slow_read_count_.exchange(0); }

  // Freezes the changed pages. False if there are none, or an earlier checkpoint has not ended.
  bool BeginCheckpoint() EXCLUDES(mutex_);
  // Moves about so many bytes, and waits for the disk. One call at a time. After a shortage or
  // damage it can be repeated; any other failure is final for the store.
  StatusOr<Progress> ContinueCheckpoint(uint64_t bytes_max) EXCLUDES(mutex_);
  // Repeats ContinueCheckpoint for as long as that keeps other programs' readers out, and waits up
  // to `reader_wait_ms` for those that are reading. A reader on the caller's own thread would
  // otherwise wait for a lock that only the caller's next call can release.
  StatusOr<Progress> AdvanceCheckpoint(uint64_t bytes_max, uint32_t reader_wait_ms)
      EXCLUDES(mutex_);

  // Checks about so many bytes of the file. Returns the page to go on with; 0 at the end.
  StatusOr<uint32_t> Scan(uint32_t first, uint64_t bytes_max, ScanMode mode) EXCLUDES(mutex_);

  // Records damage that the store cannot see by itself.
  void NoteDamage(const std::string& why) EXCLUDES(mutex_);
  // Releases the file without a checkpoint. Every later read or write fails with kClosed.
  void Close() EXCLUDES(mutex_);

 private:
  friend class Checkpoint;
  friend class Draft;
  friend class PageLog;

  // A version of a page is `whole`, or else the file's page, with these patches applied in order.
  struct Sources {
    PageImage::Pointer whole;
    PageImage::Pointer frozen_patch;
    PageImage::Pointer changed_patch;
  };

  // The changed pages that are whole and in memory.
  struct Evictable {
    // What can take their place without a write to the disk.
    PageImages patches;
    // Page numbers, oldest first. Those that no longer belong here are skipped.
    std::deque<uint32_t> with_patch;
    std::deque<uint32_t> without_patch;
  };

  // Where the bytes of a new image come from.
  enum class Origin : uint8_t { kWrite, kFile };

  Status Load() EXCLUDES(mutex_);
  Status LoadFirstPage(Page start, uint64_t file_bytes) REQUIRES(mutex_);
  // Returns the page count of the file, with that page.
  StatusOr<uint32_t> LoadPositionPage(uint64_t file_bytes) REQUIRES(mutex_);

  bool logs_pages() const REQUIRES(mutex_) { return !position_.bytes.empty(); }
  void SetPosition(uint64_t checksum, ConstPage bytes) REQUIRES(mutex_);
  // Puts the position page among `pages`, if there is one. Returns the page count with it.
  uint32_t AddPositionPage(PageImages* pages) const REQUIRES(mutex_);

  // page_read.cc
  // The newest committed version; null if that is in the file.
  PageImage::Pointer Newest(uint32_t number) const REQUIRES(mutex_);
  PageImage::Pointer Find(const View& view, uint32_t number) const REQUIRES(mutex_);
  Sources SourcesOf(uint32_t number, PageImage::Pointer image) const REQUIRES(mutex_);
  Status Read(View* view, uint32_t number, Page page) EXCLUDES(mutex_);
  // Announces that the newest versions of these pages are about to be read.
  void Prefetch(std::span<const uint32_t> ascending) EXCLUDES(mutex_);

  Status ScanPage(uint32_t number, Page page, ScanMode mode) EXCLUDES(mutex_);
  // Checks and opens a page as the file has it.
  Status OpenStored(uint32_t number, Page page) REQUIRES(mutex_);
  // Records damage. Returns it, unless this is a salvage.
  Status Damaged(const std::string& why) REQUIRES(mutex_);
  bool may_use_damaged() const { return options_.is_salvage && secrecy_ == Secrecy::kReadable; }
  Status Noted(Status status) REQUIRES(mutex_);

  // page_space.cc
  StatusOr<std::shared_ptr<BlockFile>> AddTemporaryFile() REQUIRES(mutex_);
  // Compacts all but `spill_`, whose free slots are used again.
  void CompactTemporaryFiles() EXCLUDES(mutex_);

  // page_memory.cc
  StatusOr<PageImage::Pointer> NewImage(uint32_t number, ConstPage page, Origin origin)
      REQUIRES(mutex_);
  StatusOr<PageImage::Pointer> Spill(ConstPage page) REQUIRES(mutex_);
  // Call it for each page of a commit. `replaced` is its entry in `changed_`, or null.
  void PlanEviction(const Layer& layer, uint32_t number, const PageImage& image,
                    const PageImage* replaced) REQUIRES(mutex_);
  // Null if the page must stay whole. `previous` is null for its first change in this generation.
  PageImage::Pointer NewPatch(const Layer& layer, uint32_t number, const PageImage* previous) const
      REQUIRES(mutex_);
  // Frees memory for the next writes. REQUIRES: the thread of the PageLog.
  void Evict() EXCLUDES(mutex_);

  // Whether the newest pages of its kind are others than the view has begun with or committed.
  bool IsOutdated(const View& view) const REQUIRES(mutex_);
  void Commit(View* writer) EXCLUDES(mutex_);
  // Afterwards `layer` holds the replaced versions.
  void CommitPages(const View* writer, Layer* layer) REQUIRES(mutex_);
  void Preserve(const View* writer, uint32_t number) REQUIRES(mutex_);

  std::shared_ptr<const KeyHolder> keys() const;
  uint32_t ActiveEpoch() const;

  // Constant after Open.
  const PageStoreOptions options_;
  Secrecy secrecy_;
  FileSalt salt_{};

  std::atomic<uint32_t> slow_read_count_{0};

  Mutex mutex_;
  // Ends all use of the store.
  Status failure_ GUARDED_BY(mutex_);
  Status damage_ GUARDED_BY(mutex_);
  std::set<uint32_t> lost_pages_ GUARDED_BY(mutex_);
  std::shared_ptr<LockedFile> file_ GUARDED_BY(mutex_);
  std::optional<PageSealer> sealer_ GUARDED_BY(mutex_);
  SealTable seals_ GUARDED_BY(mutex_);

  Extent extent_ GUARDED_BY(mutex_);
  LogPosition position_ GUARDED_BY(mutex_);
  LayerStack ahead_ GUARDED_BY(mutex_);
  uint64_t commit_count_ GUARDED_BY(mutex_) = 0;
  // Every transaction reads it, and every checkpoint writes it.
  PageImage::Pointer first_page_ GUARDED_BY(mutex_);
  PageImages changed_ GUARDED_BY(mutex_);
  Evictable evictable_ GUARDED_BY(mutex_);
  // Counts the checkpoints that have begun.
  uint64_t generation_ GUARDED_BY(mutex_) = 0;
  // Each checkpoint ends its use, so the system rarely has to write any of it to the disk.
  std::shared_ptr<BlockFile> spill_ GUARDED_BY(mutex_);
  std::vector<std::weak_ptr<BlockFile>> temporary_files_ GUARDED_BY(mutex_);
  std::shared_ptr<Checkpoint> checkpoint_ GUARDED_BY(mutex_);
  // Changes whenever a checkpoint has left pages to the file.
  uint64_t file_version_ GUARDED_BY(mutex_) = 0;
  std::vector<View*> views_ GUARDED_BY(mutex_);
  bool has_writer_ GUARDED_BY(mutex_) = false;
  bool has_writer_ahead_ GUARDED_BY(mutex_) = false;

  // The range of the key epochs in the file.
  uint32_t oldest_epoch_ GUARDED_BY(mutex_) = 0;
  uint32_t newest_epoch_ GUARDED_BY(mutex_) = 0;
  // The epoch that the running scan re-encrypts with; 0 if a page may keep another one.
  uint32_t scan_epoch_ GUARDED_BY(mutex_) = 0;
  // The epoch that all pages have once the changed ones are written; 0 if that is not known.
  uint32_t coming_epoch_ GUARDED_BY(mutex_) = 0;
};

}  // namespace clustor
