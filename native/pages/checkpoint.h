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
#pragma once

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
    // Includes page 0, and every page that the file lacks.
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

  // Any thread may call these two.
  PageImage::Pointer Find(uint32_t number) const;
  bool Replaces(uint32_t number) const {
    return number >= plan_.page_count || plan_.pages.contains(number);
  }

  StatusOr<PageStore::Progress> Continue(uint64_t bytes_max);
  bool is_writing_file() const { return step_ > Step::kActivate; }

 private:
  enum class Step : uint8_t { kBegin, kSaveOldPages, kActivate, kWriteNewPages, kCommit };

  Status Begin();
  // These two count their bytes against `bytes_left_`.
  Status SaveOldPages();
  Status WriteNewPages();
  // A full disk in step 4 would keep readers out until there is room again.
  Status ReserveSpace();
  // The first page from `number` on that is overwritten or cut off; old_page_count for none.
  uint32_t NextOldPage(uint32_t number) const;
  // Learns the page's seal, and gives its content to the views that still need it.
  Status Retire(uint32_t number, Page stored);
  Status WriteFirstPage();
  Status Commit();

  PageStore* const store_;
  const Plan plan_;
  // The numbers of the plan's pages, ascending. Begin sorts them, off the caller's thread.
  std::vector<uint32_t> numbers_;
  PageSealer sealer_;
  std::optional<JournalWriter> journal_;
  Step step_ = Step::kBegin;
  uint32_t next_page_ = 0;
  int64_t bytes_left_ = 0;
  uint32_t oldest_epoch_ = 0;
};

}  // namespace clustor
