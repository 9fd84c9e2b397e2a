#include "pages/page_diff.h"

#include <algorithm>
#include <array>
#include <cstring>

#include "base/coding.h"

namespace clustor {
namespace {

enum StepKind : uint8_t { kLiteral, kMove, kZeros, kKindCount = 4 };

constexpr size_t kWordBytes = 8;
// Shorter runs cost more as steps of their own than as part of a literal.
constexpr size_t kUnchangedBytesMin = 4;
constexpr size_t kMoveBytesMin = 12;
// Moves need an index of the old page, which a small change is not worth.
constexpr size_t kLiteralBytesBeforeMoves = 64;
constexpr int kIndexBits = 11;
constexpr int kVarintBitsMax = 35;

size_t CommonPrefixBytes(const std::byte* a, const std::byte* b, size_t count) {
  constexpr size_t kStrideBytes = 8 * kWordBytes;
  size_t at = 0;
  for (; at + kStrideBytes <= count; at += kStrideBytes) {
    uint64_t difference = 0;
    for (size_t word = at; word < at + kStrideBytes; word += kWordBytes) {
      difference |= Load64(a + word) ^ Load64(b + word);
    }
    if (difference != 0) break;
  }
  while (at + kWordBytes <= count && Load64(a + at) == Load64(b + at)) at += kWordBytes;
  while (at < count && a[at] == b[at]) ++at;
  return at;
}

// The bytes [begin, end) of the new page.
struct Step {
  StepKind kind = kLiteral;
  size_t begin = 0;
  size_t end = 0;
  size_t old_offset = 0;

  size_t length() const { return end - begin; }
};

class DiffWriter {
 public:
  DiffWriter(ConstPage before, ConstPage after, std::vector<std::byte>* steps)
      : before_(before.data()), after_(after.data()), size_(after.size()), steps_(steps) {}

  void Run() {
    // The bytes from here to `at` become a literal.
    size_t pending = 0;
    for (size_t at = 0; at < size_;) {
      const size_t unchanged = CommonPrefixBytes(before_ + at, after_ + at, size_ - at);
      if (pending == at || unchanged >= kUnchangedBytesMin || at + unchanged == size_) {
        Append({kLiteral, pending, at});
        pending = at + unchanged;
      }
      at += unchanged;
      if (at == size_) break;
      const Step step = CheaperThanLiteral(pending, at);
      if (step.length() > 0) {
        Append({kLiteral, pending, step.begin});
        Append(step);
        pending = at = step.end;
        continue;
      }
      at = std::min(size_, at + kWordBytes);
      while (before_[at - 1] == after_[at - 1]) --at;
    }
    Append({kLiteral, pending, size_});
  }

 private:
  static size_t SlotOf(uint64_t word) { return word * 0x9e3779b97f4a7c15 >> (64 - kIndexBits); }

  // An empty step if there is none.
  Step CheaperThanLiteral(size_t pending, size_t at) {
    Step zeros{kZeros, at, at};
    while (zeros.end + kWordBytes <= size_ && Load64(after_ + zeros.end) == 0) {
      zeros.end += kWordBytes;
    }
    const bool is_small = literal_bytes_ + at - pending < kLiteralBytesBeforeMoves;
    return zeros.length() > 0 || is_small ? zeros : LongestMove(pending, at);
  }

  // SQLite shifts cells and their pointers within a page. The index has only aligned words, so a
  // move is looked for at each of the next eight offsets, and then extended back to `pending`.
  Step LongestMove(size_t pending, size_t at) {
    if (!has_index_) BuildIndex();
    Step longest;
    for (size_t begin = at; begin < at + kWordBytes && begin + kWordBytes <= size_; ++begin) {
      const uint64_t word = Load64(after_ + begin);
      const size_t offset = index_[SlotOf(word)];
      if (Load64(before_ + offset) != word) continue;
      const size_t room = size_ - std::max(offset, begin);
      Step move{kMove, begin, begin + CommonPrefixBytes(before_ + offset, after_ + begin, room),
                offset};
      while (move.begin > pending && move.old_offset > 0 &&
             before_[move.old_offset - 1] == after_[move.begin - 1]) {
        --move.begin;
        --move.old_offset;
      }
      if (move.length() > longest.length()) longest = move;
    }
    return longest.length() >= kMoveBytesMin ? longest : Step{};
  }

  void BuildIndex() {
    index_.fill(0);
    for (size_t offset = 0; offset + kWordBytes <= size_; offset += kWordBytes) {
      index_[SlotOf(Load64(before_ + offset))] = static_cast<uint16_t>(offset);
    }
    has_index_ = true;
  }

  void Append(const Step& step) {
    if (step.length() == 0) return;
    AppendVarint(step.length() * kKindCount + step.kind, steps_);
    AppendVarint(step.begin - written_end_, steps_);
    written_end_ = step.end;
    if (step.kind == kMove) AppendVarint(step.old_offset, steps_);
    if (step.kind != kLiteral) return;
    steps_->insert(steps_->end(), after_ + step.begin, after_ + step.end);
    literal_bytes_ += step.length();
  }

  const std::byte* const before_;
  const std::byte* const after_;
  const size_t size_;
  std::vector<std::byte>* const steps_;
  size_t written_end_ = 0;
  size_t literal_bytes_ = 0;
  bool has_index_ = false;
  std::array<uint16_t, size_t{1} << kIndexBits> index_;
};

bool ApplyStep(uint64_t kind, ConstPage before, ConstPage* steps, Page target) {
  if (kind == kZeros) {
    std::memset(target.data(), 0, target.size());
  } else if (kind == kLiteral && target.size() <= steps->size()) {
    std::memcpy(target.data(), steps->data(), target.size());
    *steps = steps->subspan(target.size());
  } else {
    const std::optional<uint64_t> offset = kind == kMove ? TakeVarint(steps) : std::nullopt;
    if (!offset || *offset > before.size() - target.size()) return false;
    std::memcpy(target.data(), before.data() + *offset, target.size());
  }
  return true;
}

// REQUIRES: `after` has the bytes of `before`.
bool ApplySteps(ConstPage before, ConstPage steps, Page after) {
  for (Page rest = after; !steps.empty();) {
    const std::optional<uint64_t> head = TakeVarint(&steps);
    const std::optional<uint64_t> unchanged = TakeVarint(&steps);
    if (!head || !unchanged || *unchanged + *head / kKindCount > rest.size()) return false;
    const Page target = rest.subspan(*unchanged, *head / kKindCount);
    if (!ApplyStep(*head % kKindCount, before, &steps, target)) return false;
    rest = rest.subspan(*unchanged + target.size());
  }
  return true;
}

bool HasMove(ConstPage steps) {
  while (const std::optional<uint64_t> head = TakeVarint(&steps)) {
    if (*head % kKindCount == kMove) return true;
    TakeVarint(&steps);
    if (*head % kKindCount != kLiteral) continue;
    steps = steps.subspan(std::min<uint64_t>(steps.size(), *head / kKindCount));
  }
  return false;
}

}  // namespace

void AppendVarint(uint64_t value, std::vector<std::byte>* to) {
  for (; value >= 0x80; value >>= 7) to->push_back(static_cast<std::byte>(value | 0x80));
  to->push_back(static_cast<std::byte>(value));
}

std::optional<uint64_t> TakeVarint(ConstPage* from) {
  uint64_t value = 0;
  for (int shift = 0; shift < kVarintBitsMax && !from->empty(); shift += 7) {
    const auto byte = static_cast<uint64_t>(from->front());
    *from = from->subspan(1);
    value |= (byte & 0x7f) << shift;
    if (byte < 0x80) return value;
  }
  return std::nullopt;
}

void AppendPageDiff(ConstPage before, ConstPage after, std::vector<std::byte>* steps) {
  DiffWriter(before, after, steps).Run();
}

bool ApplyPageDiff(ConstPage before, ConstPage steps, Page after) {
  std::memcpy(after.data(), before.data(), after.size());
  return ApplySteps(before, steps, after);
}

bool ApplyPageDiffInPlace(ConstPage steps, Page page) {
  if (!HasMove(steps)) return ApplySteps(page, steps, page);
  const std::vector<std::byte> before(page.begin(), page.end());
  return ApplySteps(before, steps, page);
}

}  // namespace clustor
