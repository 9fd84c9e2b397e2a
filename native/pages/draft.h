// Draft: one commit of a store, and above it the private writes of a mounted connection. It takes
// no lock of the store, so any number of drafts can exist. Their changes reach the store only
// through the Raft log, and only if nothing else has been written since their base.
//
//   written   the open transaction
//   settled   its own earlier transactions, which the log has committed since the view was opened
//   view      the commit
//
// One thread at a time.
#pragma once

#include <cstdint>
#include <memory>
#include <span>

#include "pages/page_store.h"

namespace clustor {

// Names one state of the committed pages. SQLite's change counter cannot, because it repeats after
// a restore.
struct PagesVersion {
  std::shared_ptr<PageStore> store;
  uint64_t commit_count = 0;

  bool operator==(const PagesVersion&) const = default;
};

// A finished transaction. Any thread may use it.
struct DraftChanges {
  PagesVersion base;
  Layer layer;
};

class Draft {
 public:
  explicit Draft(std::shared_ptr<PageStore> store);

  // False once the store is closed, or known to be damaged.
  static bool IsReadable(PageStore* store);
  // Whether nothing has been committed since that state, or is on its way through the log.
  static bool IsNewest(const PagesVersion& version);
  // Makes the changes a commit of the running call of their store (layer_stack.h). False unless
  // their base is its newest state. REQUIRES: the thread of the store's PageLog.
  static bool Adopt(const DraftChanges& changes);

  // Of what it shows without the open transaction.
  const PagesVersion& version() const { return version_; }
  // Whether that is the last commit of its store.
  bool IsCurrent() const;
  const Extent& extent() const { return written_.extent; }
  uint64_t Bytes() const { return uint64_t{extent().page_count} * extent().page_bytes; }
  bool has_changes() const { return !written_.pages.empty(); }

  // These three are those of PageStore::View.
  StatusOr<size_t> ReadAt(uint64_t offset, std::span<std::byte> into);
  Status WriteAt(uint64_t offset, ConstPage page);
  void Truncate(uint64_t bytes);

  DraftChanges Changes() const { return {version_, written_}; }
  // Call it when the log has committed exactly Changes().
  void Settle();
  // Forgets the open transaction.
  void Discard() { written_ = {settled_.extent, {}}; }
  // Call it when its holder's picture of the pages matches no commit. It is never current again.
  void Outdate();

 private:
  Status ReadPage(uint32_t number, Page page);

  PageStore::View view_;
  PagesVersion version_;
  Layer settled_;
  Layer written_;
};

}  // namespace clustor
