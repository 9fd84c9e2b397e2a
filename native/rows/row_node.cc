#include "rows/row_node.h"

#include <algorithm>

namespace clustor {
namespace {

constexpr size_t kSmallCount = KeyList::kCapacity / 4;
// Leaves room, so that a few insertions do not split the node again.
constexpr size_t kMergedCountMax = 3 * KeyList::kCapacity / 4;

// Moves the child after `position` into the child at it.
void Merge(RowMemory* memory, RowNode* parent, size_t position) {
  const std::span<RowNode*> children = Children(parent);
  RowNode* left = memory->Unshare(&children[position]);
  RowNode* right = memory->Unshare(&children[position + 1]);
  Row* separator = parent->keys[position];
  std::copy(children.begin() + position + 2, children.end(), children.begin() + position + 1);
  parent->keys.Erase(position);
  if (left->is_leaf) {
    memory->arena.Release(separator);
  } else {
    std::ranges::copy(Children(right), ChildArray(left) + left->keys.count() + 1);
    left->keys.Insert(left->keys.count(), separator);
  }
  right->keys.MoveTail(0, &left->keys);
  left->row_count += right->row_count;
  memory->DeleteNode(right);
}

}  // namespace

// The arena frees whole slabs, so no row is touched.
RowMemory::~RowMemory() {
  while (!retired.empty()) {
    RowNode* node = retired.back();
    retired.pop_back();
    if (--node->references > 0) continue;
    for (RowNode* child : Children(node)) retired.push_back(child);
    DeleteNode(node);
  }
}

RowNode* RowMemory::NewNode(bool is_leaf) {
  RowNode* node = is_leaf ? new RowNode : new InnerNode;
  node->is_leaf = is_leaf;
  ++node_count;
  return node;
}

void RowMemory::DeleteNode(RowNode* node) {
  --node_count;
  if (node->is_leaf) {
    delete node;
  } else {
    delete static_cast<InnerNode*>(node);
  }
}

RowNode* RowMemory::Unshare(RowNode** slot) {
  RowNode* shared = *slot;
  if (shared->references == 1) return shared;
  RowNode* copy = NewNode(shared->is_leaf);
  copy->row_count = shared->row_count;
  copy->keys = shared->keys;
  if (!copy->is_leaf) std::ranges::copy(Children(shared), ChildArray(copy));
  for (size_t at = 0; at < copy->keys.count(); ++at) ++copy->keys[at]->references;
  for (RowNode* child : Children(copy)) ++child->references;
  --shared->references;
  *slot = copy;
  return copy;
}

size_t RowMemory::ReleaseRetired() {
  RowNode* node = retired.back();
  retired.pop_back();
  if (--node->references > 0) return 0;
  const size_t count = node->keys.count();
  for (size_t at = 0; at < count; ++at) arena.Release(node->keys[at]);
  for (RowNode* child : Children(node)) retired.push_back(child);
  DeleteNode(node);
  return count;
}

void RowMemory::MergeIfSmall(RowNode* parent, size_t position) {
  const std::span<RowNode*> children = Children(parent);
  const RowNode* child = children[position];
  const size_t count = child->keys.count();
  if (count >= kSmallCount) return;
  const bool is_empty = child->is_leaf && count == 0;
  const auto has_room = [&](size_t neighbor) {
    return is_empty || count + children[neighbor]->keys.count() < kMergedCountMax;
  };
  if (position > 0 && has_room(position - 1)) {
    Merge(this, parent, position - 1);
  } else if (position + 1 < children.size() && has_room(position + 1)) {
    Merge(this, parent, position);
  }
}

}  // namespace clustor
