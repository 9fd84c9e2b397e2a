// Checkpoint: moves the frozen pages of a store into its file, as one transaction of SQLite.
//
//   1. Create the journal, and sync the directory.
//   2. Save the old pages there, and sync it. Reserve the space by which the file grows.
//   3. Exclude other programs' readers. Write the journal's header, and sync it.
//   4. Write the new pages, and sync the file.
//   5. Clear the journal's header, and sync it. This commits.
//
// A crash before step 3 has changed nothing, and one before step 5 is rolled back. The work is done
// in pieces, so that a node's databases share threads, and the log's syncs find the disk free.
//
// Where space is short, steps 2 to 4 are repeated in rounds of a few pages, and each round frees
// the temporary copies of its pages. The checkpoint then needs little more space than its pages
// already take, but keeps other programs' readers out for longer.
//
// A patch needs the page that step 4 overwrites. So step 2 checks that page, and gives whole pages
// to the views with earlier patches. Step 4 lets readers use a whole page while it is written.
#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "base/status.h"
#include "pages/journal.h"
#include "pages/page_format.h"
#include "pages/page_image.h"
#include "pages/page_store.h"

namespace clustor {

class Checkpoint {
 public:
  struct Plan {
    // Includes page 0, and every page that the file lacks. A page is null once readers find it
    // in the file.
    PageImages pages;
    uint32_t page_bytes;
    uint32_t page_count;
    uint32_t old_page_count;
    // The key epoch of all pages that it leaves as they are; 0 if that is not known.
    uint32_t uniform_epoch;
    std::shared_ptr<LockedFile> file;
  };

  // The store outlives every call.
  Checkpoint(PageStore* store, Plan plan)
      : store_(store), plan_(std::move(plan)), sealer_(store->keys(), store->salt_) {}

  // Any thread that holds the store's mutex may call these three.
  PageImage::Pointer Find(uint32_t number) const;
  bool Replaces(uint32_t number) const {
    return number >= plan_.page_count || plan_.pages.contains(number);
  }
  const PageImages& pages() const { return plan_.pages; }

  StatusOr<PageStore::Progress> Continue(uint64_t bytes_max);
  bool is_writing_file() const { return is_writing_file_; }

 private:
  enum class Step : uint8_t { kBegin, kSaveOldPages, kActivate, kWriteNewPages, kCommit };

  Status Begin();
  // The size of the next round; nothing if the remaining pages can be written in one.
  std::optional<int64_t> RoundBytes() const;
  // These two count their bytes against `bytes_left_`.
  Status SaveOldPages();
  Status WriteNewPages();
  // How many pages from `first` on, and before `end`, are moved with one call.
  uint32_t RunLength(uint32_t first, uint32_t end) const;
  Status SaveRun(uint32_t first, uint32_t count);
  // Appends the numbers of the pages that were patches to `expanded`.
  Status WriteRun(uint32_t first, uint32_t count, std::vector<uint32_t>* expanded);
  // Turns the file's page into the patched one, which takes the place of the patch.
  Status Expand(uint32_t number, const PageImage& patched, Page page);
  // Lets readers find these pages in the file, and empties the list.
  void ReleaseExpanded(std::vector<uint32_t>* expanded);
  // Replaces a page with another form of the same version, also in the views that share it.
  void Substitute(uint32_t number, PageImage::Pointer image) REQUIRES(store_->mutex_);
  // A full disk in step 4 would keep readers out until there is room again.
  Status ReserveSpace(uint32_t page_count);
  StatusOr<bool> Activate();
  // The first page from `number` on that is written or cut off.
  uint32_t NextPage(uint32_t number) const;
  bool is_last_round() const {
    return NextPage(saved_end_) >= std::max(plan_.page_count, plan_.old_page_count);
  }
  // Lets readers find the written pages in the file, and frees their temporary copies.
  void ReleaseWrittenPages();
  // Learns the page's seal, and gives its content to the views that still need it.
  Status Retire(uint32_t number, ConstPage stored);
  // A whole image of the file's page, with the patch of `patched` unless that is null.
  StatusOr<PageImage::Pointer> CopyForView(uint32_t number, ConstPage stored,
                                           const PageImage* patched) REQUIRES(store_->mutex_);
  Status WriteFirstPage();
  Status Commit();

  PageStore* const store_;
  Plan plan_;
  // The numbers of the plan's pages, ascending. Begin sorts them, off the caller's thread.
  std::vector<uint32_t> numbers_;
  // Buffers for neighbouring pages as the file has them, and for one page without its seal.
  std::vector<std::byte> run_;
  std::vector<std::byte> opened_;
  PageSealer sealer_;
  std::optional<JournalWriter> journal_;
  Step step_ = Step::kBegin;
  bool is_writing_file_ = false;
  // The pages before these numbers have passed step 2, have passed step 4, and have been freed.
  // Page 0 is written last.
  uint32_t saved_end_ = 0;
  uint32_t written_end_ = 1;
  uint32_t released_end_ = 1;
  // What the plan's pages take in temporary files.
  uint64_t temporary_bytes_ = 0;
  int64_t bytes_left_ = 0;
  uint32_t oldest_epoch_ = 0;
};

}  // namespace clustor
