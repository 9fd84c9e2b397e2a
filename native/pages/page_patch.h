// PagePatch: a version of a page, stored as the steps (page_diff.h) of each commit that has changed
// the page since a checkpoint began. Its base is the page as that checkpoint leaves it in the file.
// A patch never changes. Any thread.
#pragma once

#include <cstdint>
#include <vector>

#include "pages/page_format.h"

namespace clustor {

class PagePatch {
 public:
  // A larger patch would save little memory, and take long to apply.
  static size_t BytesMax(size_t page_bytes) { return page_bytes / 4; }

  // Appends the steps of one commit to those of `earlier`, which may be null.
  PagePatch(const PagePatch* earlier, ConstPage steps, uint64_t generation);

  // How many checkpoints its store had begun when the patch was made.
  uint64_t generation() const { return generation_; }
  size_t byte_count() const { return commits_.size(); }
  // Turns the base into this version. Errors: kInternal.
  Status ApplyTo(Page page) const;

 private:
  // For each commit: varint byte count | steps.
  std::vector<std::byte> commits_;
  uint64_t generation_;
};

}  // namespace clustor
