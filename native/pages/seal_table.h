// SealTable: the seal that each page of a file must have. A valid seal shows only that a page was
// written once; this table finds one whose later write the disk has lost.
//
// It begins with nothing but the sum in the first page, and learns each seal when its page is first
// read or written. When it knows all of them, they must add up to that sum.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

namespace clustor {

class SealTable {
 public:
  // The first page and the lock page have no part in the sum; Observe them with the seal 0.
  void Reset(uint32_t page_count, uint32_t sum) {
    seals_.assign(page_count, std::nullopt);
    unknown_count_ = page_count;
    sum_ = sum;
    unknown_sum_ = sum;
  }

  uint32_t page_count() const { return static_cast<uint32_t>(seals_.size()); }
  uint32_t sum() const { return sum_; }
  bool Knows(uint32_t number) const { return seals_[number].has_value(); }
  // False once the seals are known not to add up.
  bool IsConsistent() const { return unknown_count_ > 0 || unknown_sum_ == 0; }

  // Notes the seal that a page has in the file. False if it had another one before.
  bool Observe(uint32_t number, uint32_t seal) {
    if (Knows(number)) return *seals_[number] == seal;
    seals_[number] = seal;
    --unknown_count_;
    unknown_sum_ -= seal;
    return true;
  }

  // REQUIRES: Knows(number).
  void Replace(uint32_t number, uint32_t seal) {
    sum_ += seal - *seals_[number];
    seals_[number] = seal;
  }

  // New pages have the seal 0. REQUIRES: it Knows the pages that are cut off.
  void Resize(uint32_t page_count) {
    for (size_t number = page_count; number < seals_.size(); ++number) sum_ -= *seals_[number];
    seals_.resize(page_count, 0);
  }

 private:
  std::vector<std::optional<uint32_t>> seals_;
  uint32_t unknown_count_ = 0;
  uint32_t sum_ = 0;
  uint32_t unknown_sum_ = 0;
};

}  // namespace clustor
