// The nodes of row_tree.h, and the memory that the copies of a tree share.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "rows/key_list.h"
#include "rows/row_arena.h"

namespace clustor {

// A leaf, whose keys are rows, or an InnerNode. A node with several references never changes.
struct RowNode {
  uint32_t references = 1;
  bool is_leaf = true;
  // In this node and below it.
  uint64_t row_count = 0;
  KeyList keys;
};

// Key n is at most the least key of child n + 1, and greater than all keys of child n.
struct InnerNode : RowNode {
  RowNode* children[KeyList::kCapacity + 1];
};

inline RowNode** ChildArray(RowNode* node) { return static_cast<InnerNode*>(node)->children; }

// Empty for a leaf.
inline std::span<RowNode*> Children(RowNode* node) {
  if (node->is_leaf) return {};
  return {ChildArray(node), node->keys.count() + 1};
}

struct RowMemory {
  RowMemory() = default;
  RowMemory(const RowMemory&) = delete;
  RowMemory& operator=(const RowMemory&) = delete;
  ~RowMemory();

  RowNode* NewNode(bool is_leaf);
  // Does not release its keys and children.
  void DeleteNode(RowNode* node);

  // Replaces a shared node by a copy. Returns the node that is in the slot afterwards.
  RowNode* Unshare(RowNode** slot);
  // Gives up one of the `retired` references. Returns how many rows that released.
  size_t ReleaseRetired();

  // Merges a child that has few keys with a neighbor that has room. REQUIRES: an unshared parent.
  void MergeIfSmall(RowNode* parent, size_t position);

  RowArena arena;
  // References that are yet to be given up.
  std::vector<RowNode*> retired;
  size_t node_count = 0;
};

}  // namespace clustor
