// The rows of the key-value machine, in the order of their keys: a B+ tree whose copies share
// every node that neither has changed. No call takes time in proportion to the whole table, except
// the destructor of the last copy. One thread uses a tree and all of its copies.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string_view>

#include "rows/row_arena.h"

namespace clustor {

struct RowNode;
struct RowMemory;

class RowTree {
 public:
  // Where a key is, or would be. Valid until the tree changes.
  class Cursor {
   public:
    // Null if the tree lacks the key.
    const Row* row() const { return row_; }

   private:
    friend class RowTree;
    // A tree grows by a level only after 32 times as many insertions.
    static constexpr size_t kDepthMax = 16;

    std::string_view key_;
    Row* row_;
    size_t leaf_level_;
    RowNode* nodes_[kDepthMax];
    // Of the child in an inner node, and of the key in the leaf.
    uint8_t positions_[kDepthMax];
  };

  RowTree();
  // Takes constant time. Later changes of either tree do not show in the other.
  RowTree(const RowTree& other);
  RowTree& operator=(const RowTree&) = delete;
  // What only this tree held is freed by Tidy of another copy, or with the last one.
  ~RowTree();

  uint64_t count() const;
  // Of all values, plus the UTF-16 length of all keys.
  uint64_t content_bytes() const { return content_bytes_; }
  // What this tree and its copies have allocated, approximately.
  size_t memory_bytes() const;

  // The key must outlive the cursor.
  Cursor Seek(std::string_view key) const;
  // Sets the key of a cursor. REQUIRES: the limits of row_arena.h.
  void Put(Cursor* at, std::string_view value, uint64_t version);
  // REQUIRES: at->row().
  void Erase(Cursor* at);
  // Until the key is next written. REQUIRES: at.row().
  static void MarkLeased(const Cursor& at) { at.row_->is_leased = true; }

  // How many keys are less than this one.
  uint64_t Rank(std::string_view key) const;
  // Passes the rows from a key on to `visit`, until that returns false.
  void Visit(std::string_view from, const std::function<bool(const Row&)>& visit) const;

  // Frees what destroyed copies held and empties sparse slabs, for about `row_budget` rows. Call it
  // on the tree that is written to. Returns whether more is to be done.
  bool Tidy(size_t row_budget);

 private:
  // Makes the nodes of a cursor this tree's own.
  void Unshare(Cursor* at);
  void Insert(Cursor* at, Row* row);
  void Replace(Cursor* at, Row* row);
  void Split(const Cursor& at, size_t level, bool is_last_key);
  void Move(const Row* row);

  std::shared_ptr<RowMemory> memory_;
  RowNode* root_;
  uint64_t content_bytes_ = 0;
};

}  // namespace clustor
