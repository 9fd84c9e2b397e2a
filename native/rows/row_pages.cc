#include "rows/row_pages.h"

#include "base/coding.h"
#include "rows/key_text.h"

namespace clustor {
namespace {

// Key bytes u16, value bytes u32, version u64.
constexpr size_t kHeadBytes = 14;

void AppendRow(const Row& row, std::string* to) {
  const size_t start = to->size();
  to->resize(start + kHeadBytes);
  AppendUtf8(row.key(), to);
  auto* head = reinterpret_cast<std::byte*>(to->data() + start);
  Store16(head, static_cast<uint16_t>(to->size() - start - kHeadBytes));
  Store32(head + 2, row.value_bytes);
  Store64(head + 6, row.version);
  to->append(row.value());
}

}  // namespace

RowPage EncodeRowPage(const RowTree& tree, const RowPageRequest& request) {
  RowPage page;
  size_t count = 0;
  tree.Visit(request.start, [&](const Row& row) {
    if (request.end && row.key() >= *request.end) return false;
    if (count++ >= request.rows_max || page.bytes.size() >= request.bytes_max) {
      page.next = row.key();
      return false;
    }
    AppendRow(row, &page.bytes);
    return true;
  });
  return page;
}

}  // namespace clustor
