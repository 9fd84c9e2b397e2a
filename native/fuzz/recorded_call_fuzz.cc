// The entry of a database: whatever is accepted points into the entry, and ends with it.
#include <initializer_list>

#include "fuzz_target.h"
#include "sqlite/recorded_call.h"

namespace clustor::fuzz {

namespace {

bool IsWithin(std::span<const std::byte> part, std::span<const std::byte> whole) {
  return part.data() >= whole.data() && part.data() + part.size() <= whole.data() + whole.size();
}

void Run(std::span<const std::byte> input) {
  RecordedCall call;
  if (!ParseRecordedCall(input, &call)) return;
  HOLDS(IsWithin(call.reply, input) && IsWithin(call.effects, input));
  size_t value_count = 0;
  for (const RecordedWrite& write : call.writes) {
    HOLDS(write.first_value == value_count);
    value_count += write.value_count;
  }
  HOLDS(value_count == call.values.size());
  for (const SqlValue& value : call.values) {
    // SQLite would bind NULL for a null pointer.
    const bool has_bytes =
        value.type == SqlValue::Type::kText || value.type == SqlValue::Type::kBlob;
    HOLDS(!has_bytes || IsWithin(value.bytes, input));
  }
  HOLDS(!ParseRecordedCall(input.first(input.size() - 1), &call));
}

Bytes Entry(std::initializer_list<int> tokens) {
  Bytes entry(23, std::byte{3});
  for (const int each : tokens) entry.push_back(static_cast<std::byte>(each));
  RecordedCall call;
  HOLDS(ParseRecordedCall(entry, &call));
  return entry;
}

std::vector<Bytes> Seeds() {
  return {
      // No write, and effects.
      Entry({0x94, 0xa1, 'a', 0xcd, 1, 0, 0xc4, 1, 0x90, 0xc4, 2, 0x91, 0xc0}),
      // Null, text, a negative number and a float.
      Entry({0x9c, 0xa0, 7,   0xc4, 0,    0xc0, 0xf9, 0,    1,    0xce, 1, 2, 3, 4, 0xc0,
             0xa2, 'h',  'i', 0xd1, 0xff, 0,    0xcb, 0x3f, 0xf8, 0,    0, 0, 0, 0, 0}),
      // A BigInt and -0; then a blob and an empty one.
      Entry({0xdc, 0,    16,  0xa0, 7,    0xc4, 0,    0xc0, 0xfb, 1,    0,    0,    0x92,
             2,    0xa3, '-', 'f',  '0',  0x91, 1,    0xfb, 2,    1,    8,    0xc4, 7,
             0x92, 0x92, 12,  1,    0xc4, 1,    0xff, 0xc4, 4,    0x91, 0x92, 12,   0}),
  };
}

FUZZ_TARGET("recorded_call", Run, Seeds);

}  // namespace

}  // namespace clustor::fuzz
