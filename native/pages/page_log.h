// PageLog: turns the layers of a store (layer_stack.h) into changes for the Raft log, and such
// changes into commits. docs/explanation/databases.md has the safety argument.
//
// The changes of one write are a stream of bytes, which may be divided anywhere:
//
//   head     varint page bytes | varint page count afterwards | varint 1 if against zeros, or 0
//   pages    varint (number + 1) | varint byte count | steps (page_diff.h); ascending
//   end      varint 0 | checksum afterwards u64
//
// Every new page is listed, and every page that is cut off, without steps. So each piece of the
// stream takes a bounded time to encode and to decode. If the page count changes, the first page is
// listed too.
//
// One thread calls all methods.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "pages/page_store.h"

namespace clustor {

class PageLog {
 public:
  struct Piece {
    size_t byte_count;
    bool is_last;
  };

  // What some pages of the running call take on a replica.
  struct CallSize {
    // Of the pages that differ from their previous version.
    uint64_t page_bytes = 0;
    // Of their changes in the log.
    uint64_t log_bytes = 0;
    // Of the pages that take no disk space on this replica yet.
    uint64_t unstored_bytes = 0;
    // Of the pages by which the database grows.
    uint64_t added_bytes = 0;
    // The page to go on with; 0 at the end.
    uint32_t next_page = 0;
  };

  explicit PageLog(std::shared_ptr<PageStore> store) : store_(std::move(store)) {}

  // See LayerStack.
  void KeepCall();
  bool UndoCall();
  bool Cut(bool is_whole);
  // Forgets all layers. SQLite would trust its cache of them if the change counter came back, so
  // the writer's connection must be closed.
  void Drop();

  // The next piece of the changes of the oldest layer that has not been encoded. It may be empty.
  // Errors: kInvalidArgument without such a layer, or if the one that was begun is gone; as
  // PageStore::View::ReadAt.
  StatusOr<Piece> Encode(Page into);
  // Commits the oldest layer, which must have been encoded. Errors: kInvalidArgument.
  Status Promote(ConstPage position);

  // Decodes a piece of another writer's changes, on top of all layers. No view sees them yet.
  // After a shortage the call can be repeated. Errors: a shortage; kInvalidArgument for invalid
  // changes, and for those that give another checksum; as PageStore::View::ReadAt.
  Status Stage(ConstPage piece, bool is_first);
  // These take complete changes that are staged: Publish commits them, and Adopt makes them the
  // newest layer. Errors: kInvalidArgument, also if the pages below them have changed meanwhile.
  Status Publish(ConstPage position);
  Status Adopt();
  void DiscardStaged() { decoding_.reset(); }

  // The total size of the pages that SQLite has committed during the running call, before they
  // reach the Raft log. It multiplies their count by the page size, so it takes constant time.
  uint64_t CallBytes();
  // Compares a bounded number of those pages, from `first` on, with their previous versions.
  // Errors: as PageStore::View::ReadAt.
  StatusOr<CallSize> MeasureCall(uint32_t first);
  // At most so much more disk space is needed for the pages of the write that is being staged.
  uint64_t UnstagedBytesMax() const;

  // Replaces the position, and no page. Errors: kInvalidArgument unless there is one.
  Status Move(ConstPage position);
  // Of the newest layer, or without one of the store. Nothing while that is not known.
  std::optional<uint64_t> NewestChecksum();

 private:
  struct Version {
    PageImage::Pointer image;
    ConstPage bytes;
    // 0 for a page that does not exist.
    uint64_t hash = 0;
  };

  struct Encoding {
    std::shared_ptr<Layer> layer;
    uint32_t old_page_count;
    uint64_t checksum;
    // How many layers are below it. That changes between pieces.
    size_t depth = 0;
    // The next page comes last.
    std::vector<uint32_t> numbers = {};
    // Encoded, and not yet returned.
    std::vector<std::byte> output = {};
    bool has_ended = false;
  };

  // Copied before each piece, so that it can be repeated.
  struct DecodingProgress {
    uint64_t checksum = 0;
    uint32_t old_page_count = 0;
    uint64_t next_number = 0;
    bool has_head = false;
    bool has_ended = false;
  };

  struct Decoding {
    Layer layer;
    // Of the pages that the changes apply to.
    uint64_t base_checksum;
    DecodingProgress progress;
    // The incomplete item with which the last piece has ended.
    std::vector<std::byte> rest;
  };

  // page_log_encode.cc
  // Finds the layer of the next piece.
  Status PrepareEncoding();
  void EncodeHead();
  Status EncodePage(uint32_t number, PageStore::View* committed);

  // page_log_decode.cc
  // Whether the changes fit the newest pages. REQUIRES: their head has been decoded.
  Status CheckBase(const Decoding& decoding) const REQUIRES(store_->mutex_);
  Status DecodeItems(ConstPage* from);
  // These two return false if the item is incomplete.
  StatusOr<bool> DecodeHead(ConstPage* from);
  StatusOr<bool> DecodePage(ConstPage* from, PageStore::View* committed);
  // Whether every page before this one that must be listed has been.
  bool IsCompleteBefore(uint64_t number) const;
  Status PatchPage(uint32_t number, ConstPage steps, PageStore::View* committed);

  // A page as the oldest `layer_count` layers leave it. `room` is used unless it is in memory.
  StatusOr<Version> VersionOf(uint32_t number, size_t layer_count, PageStore::View* committed,
                              std::vector<std::byte>* room);
  Version Zeros(size_t page_bytes);
  std::optional<uint64_t> ChecksumOfNewest() const REQUIRES(store_->mutex_);
  // These two have freed the replaced versions when they return.
  Status CommitOldestLayer(ConstPage position);
  Status CommitStaged(ConstPage position);
  void CommitLayer(Layer* layer, ConstPage position) REQUIRES(store_->mutex_);

  const std::shared_ptr<PageStore> store_;
  std::optional<Encoding> encoding_;
  std::optional<Decoding> decoding_;
  std::vector<std::byte> before_;
  std::vector<std::byte> after_;
  std::vector<std::byte> steps_;
};

// The sum of PageHash over some pages of a view. Errors: as PageStore::View::ReadAt.
StatusOr<uint64_t> SumOfPageHashes(PageStore::View* view, uint32_t first, uint32_t count);

}  // namespace clustor
