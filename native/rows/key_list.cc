#include "rows/key_list.h"

#include <algorithm>

namespace clustor {

KeyList::Place KeyList::Find(std::string_view key) const {
  const int order = key.substr(0, prefix_bytes_).compare(prefix());
  if (order != 0) return {order < 0 ? 0 : count(), false};
  const uint64_t head = HeadOf(key);
  // Counting has no branch to mispredict, and its loads do not wait for each other.
  size_t low = 0;
  size_t high = 0;
  for (size_t at = 0; at < count_; ++at) {
    low += heads_[at] < head ? 1 : 0;
    high += heads_[at] <= head ? 1 : 0;
  }
  while (low < high) {
    const size_t middle = (low + high) / 2;
    const int found = rows_[middle]->key().compare(key);
    if (found == 0) return {middle, true};
    if (found < 0) {
      low = middle + 1;
    } else {
      high = middle;
    }
  }
  return {low, false};
}

void KeyList::Insert(size_t position, Row* row) {
  std::copy_backward(heads_ + position, heads_ + count_, heads_ + count_ + 1);
  std::copy_backward(rows_ + position, rows_ + count_, rows_ + count_ + 1);
  rows_[position] = row;
  ++count_;
  if (count_ == 1 || !row->key().starts_with(prefix())) {
    Refit();
  } else {
    heads_[position] = HeadOf(row->key());
  }
}

void KeyList::Erase(size_t position) {
  std::copy(heads_ + position + 1, heads_ + count_, heads_ + position);
  std::copy(rows_ + position + 1, rows_ + count_, rows_ + position);
  --count_;
}

void KeyList::MoveTail(size_t position, KeyList* to) {
  std::copy(rows_ + position, rows_ + count_, to->rows_ + to->count_);
  to->count_ = static_cast<uint8_t>(to->count_ + count_ - position);
  count_ = static_cast<uint8_t>(position);
  Refit();
  to->Refit();
}

uint64_t KeyList::HeadOf(std::string_view key) const {
  uint64_t head = 0;
  for (size_t at = prefix_bytes_; at < prefix_bytes_ + sizeof(head); ++at) {
    head = (head << 8) | (at < key.size() ? static_cast<uint8_t>(key[at]) : 0);
  }
  return head;
}

void KeyList::Refit() {
  prefix_bytes_ = 0;
  if (count_ == 0) return;
  const std::string_view first = rows_[0]->key().substr(0, kPrefixBytesMax);
  const std::string_view last = rows_[count_ - 1]->key();
  const auto end = std::mismatch(first.begin(), first.end(), last.begin(), last.end()).first;
  prefix_bytes_ = static_cast<uint8_t>(std::copy(first.begin(), end, prefix_) - prefix_);
  for (size_t at = 0; at < count_; ++at) heads_[at] = HeadOf(rows_[at]->key());
}

}  // namespace clustor
