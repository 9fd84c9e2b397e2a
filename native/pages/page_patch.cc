#include "pages/page_patch.h"

#include "pages/invariant.h"
#include "pages/page_diff.h"
#include "pages/position_page.h"

namespace clustor {

PagePatch::PagePatch(const PagePatch* earlier, ConstPage steps, uint64_t generation)
    : generation_(generation) {
  constexpr size_t kCountBytesMax = 3;
  const ConstPage kept = earlier == nullptr ? ConstPage() : earlier->commits_;
  commits_.reserve(kept.size() + kCountBytesMax + steps.size());
  commits_.assign(kept.begin(), kept.end());
  AppendVarint(steps.size(), &commits_);
  commits_.insert(commits_.end(), steps.begin(), steps.end());
}

Status PagePatch::ApplyTo(Page page) const {
  for (ConstPage rest = commits_; !rest.empty();) {
    const uint64_t count = TakeVarint(&rest).value_or(UINT64_MAX);
    INVARIANT(P13, count <= rest.size());
    const bool is_applied = ApplyPageDiffInPlace(rest.first(count), WithoutSeal(page));
    INVARIANT(P13, is_applied);
    rest = rest.subspan(count);
  }
  return Status::Ok();
}

}  // namespace clustor
