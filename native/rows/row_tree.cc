#include "rows/row_tree.h"

#include <algorithm>

#include "rows/key_text.h"
#include "rows/row_node.h"

namespace clustor {
namespace {

// Moving so many bytes takes about as long as finding a row.
constexpr size_t kBytesPerRowOfBudget = 1024;

size_t ChildPosition(const RowNode* node, std::string_view key) {
  const auto [position, is_found] = node->keys.Find(key);
  return is_found ? position + 1 : position;
}

bool VisitFrom(RowNode* node, std::string_view from, const std::function<bool(const Row&)>& visit) {
  if (node->is_leaf) {
    for (size_t at = node->keys.Find(from).position; at < node->keys.count(); ++at) {
      if (!visit(*node->keys[at])) return false;
    }
    return true;
  }
  for (RowNode* child : Children(node).subspan(ChildPosition(node, from))) {
    if (!VisitFrom(child, from, visit)) return false;
  }
  return true;
}

}  // namespace

RowTree::RowTree() : memory_(std::make_shared<RowMemory>()), root_(memory_->NewNode(true)) {}

RowTree::RowTree(const RowTree& other)
    : memory_(other.memory_), root_(other.root_), content_bytes_(other.content_bytes_) {
  ++root_->references;
}

RowTree::~RowTree() { memory_->retired.push_back(root_); }

uint64_t RowTree::count() const { return root_->row_count; }

size_t RowTree::memory_bytes() const {
  return memory_->arena.reserved_bytes() + memory_->node_count * sizeof(RowNode);
}

RowTree::Cursor RowTree::Seek(std::string_view key) const {
  Cursor at;
  at.key_ = key;
  RowNode* node = root_;
  size_t level = 0;
  for (; !node->is_leaf; ++level) {
    const size_t position = ChildPosition(node, key);
    at.nodes_[level] = node;
    at.positions_[level] = static_cast<uint8_t>(position);
    node = ChildArray(node)[position];
    Prefetch(node, sizeof(RowNode));
  }
  const auto [position, is_found] = node->keys.Find(key);
  at.nodes_[level] = node;
  at.positions_[level] = static_cast<uint8_t>(position);
  at.leaf_level_ = level;
  at.row_ = is_found ? node->keys[position] : nullptr;
  return at;
}

void RowTree::Put(Cursor* at, std::string_view value, uint64_t version) {
  Unshare(at);
  Row* previous = at->row_;
  content_bytes_ += value.size();
  if (previous == nullptr) {
    content_bytes_ += CodeUnitCount(at->key_);
    Insert(at, memory_->arena.Add(at->key_, value, version));
    return;
  }
  content_bytes_ -= previous->value_bytes;
  if (previous->references == 1 && previous->Overwrite(value, version)) return;
  Replace(at, memory_->arena.Add(at->key_, value, version));
}

void RowTree::Erase(Cursor* at) {
  Unshare(at);
  const size_t leaf = at->leaf_level_;
  content_bytes_ -= CodeUnitCount(at->key_) + at->row_->value_bytes;
  at->nodes_[leaf]->keys.Erase(at->positions_[leaf]);
  memory_->arena.Release(at->row_);
  for (size_t level = 0; level <= leaf; ++level) --at->nodes_[level]->row_count;
  for (size_t level = leaf; level-- > 0;) {
    memory_->MergeIfSmall(at->nodes_[level], at->positions_[level]);
  }
  while (!root_->is_leaf && root_->keys.count() == 0) {
    RowNode* child = memory_->Unshare(ChildArray(root_));
    memory_->DeleteNode(root_);
    root_ = child;
  }
}

uint64_t RowTree::Rank(std::string_view key) const {
  const Cursor at = Seek(key);
  uint64_t rank = at.positions_[at.leaf_level_];
  for (size_t level = 0; level < at.leaf_level_; ++level) {
    for (const RowNode* child : Children(at.nodes_[level]).first(at.positions_[level])) {
      rank += child->row_count;
    }
  }
  return rank;
}

void RowTree::Visit(std::string_view from, const std::function<bool(const Row&)>& visit) const {
  VisitFrom(root_, from, visit);
}

bool RowTree::Tidy(size_t row_budget) {
  RowArena& arena = memory_->arena;
  for (size_t spent = 0; !memory_->retired.empty() || arena.has_rows_to_move(); ++spent) {
    if (spent >= row_budget) return true;
    if (!memory_->retired.empty()) {
      spent += memory_->ReleaseRetired();
    } else if (const Row* row = arena.NextToMove()) {
      spent += row->bytes() / kBytesPerRowOfBudget;
      Move(row);
    }
  }
  return false;
}

void RowTree::Unshare(Cursor* at) {
  RowNode** slot = &root_;
  for (size_t level = 0; level < at->leaf_level_; ++level) {
    at->nodes_[level] = memory_->Unshare(slot);
    slot = &ChildArray(at->nodes_[level])[at->positions_[level]];
  }
  at->nodes_[at->leaf_level_] = memory_->Unshare(slot);
}

void RowTree::Insert(Cursor* at, Row* row) {
  const size_t leaf = at->leaf_level_;
  bool is_last_key = true;
  for (size_t level = 0; level <= leaf; ++level) {
    ++at->nodes_[level]->row_count;
    is_last_key = is_last_key && at->positions_[level] == at->nodes_[level]->keys.count();
  }
  at->nodes_[leaf]->keys.Insert(at->positions_[leaf], row);
  for (size_t level = leaf + 1; level-- > 0;) {
    if (at->nodes_[level]->keys.count() < KeyList::kCapacity) return;
    Split(*at, level, is_last_key);
  }
}

void RowTree::Replace(Cursor* at, Row* row) {
  at->nodes_[at->leaf_level_]->keys.Replace(at->positions_[at->leaf_level_], row);
  memory_->arena.Release(at->row_);
}

void RowTree::Split(const Cursor& at, size_t level, bool is_last_key) {
  RowNode* left = at.nodes_[level];
  RowNode* right = memory_->NewNode(left->is_leaf);
  // Ascending keys, as of a snapshot, leave nodes nearly full.
  const size_t middle = is_last_key ? KeyList::kCapacity - 2 : KeyList::kCapacity / 2;
  Row* separator = left->keys[middle];
  if (left->is_leaf) {
    separator = memory_->arena.AddSeparator(separator->key());
    left->keys.MoveTail(middle, &right->keys);
    right->row_count = right->keys.count();
  } else {
    std::ranges::copy(Children(left).subspan(middle + 1), ChildArray(right));
    left->keys.Erase(middle);
    left->keys.MoveTail(middle, &right->keys);
    for (const RowNode* child : Children(right)) right->row_count += child->row_count;
  }
  if (level == 0) {
    root_ = memory_->NewNode(false);
    root_->row_count = left->row_count;
    ChildArray(root_)[0] = left;
  }
  left->row_count -= right->row_count;
  RowNode* parent = level == 0 ? root_ : at.nodes_[level - 1];
  const size_t position = level == 0 ? 0 : at.positions_[level - 1];
  RowNode** children = ChildArray(parent);
  RowNode** end = children + parent->keys.count() + 1;
  std::copy_backward(children + position + 1, end, end + 1);
  children[position + 1] = right;
  parent->keys.Insert(position, separator);
}

void RowTree::Move(const Row* row) {
  Cursor at = Seek(row->key());
  if (at.row_ != row) return;
  Unshare(&at);
  Row* moved = memory_->arena.Add(row->key(), row->value(), row->version);
  moved->is_leased = row->is_leased;
  Replace(&at, moved);
}

}  // namespace clustor
