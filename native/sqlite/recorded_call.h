// Parses the entry of a database that records one call (docs/reference/machine-format.md,
// "Databases"). It accepts the usual entries, and leaves all others to JavaScript.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

namespace clustor {

struct SqlValue {
  enum class Type : uint8_t { kNull, kInteger, kReal, kText, kBlob };

  Type type = Type::kNull;
  int64_t integer = 0;
  double real = 0;
  std::span<const std::byte> bytes = {};
};

struct RecordedWrite {
  // Its number in the partition's table of statements.
  uint32_t statement;
  uint32_t row_count;
  // See src/sqlite/guard/logged-writes.ts.
  uint32_t check;
  // Its part of RecordedCall::values.
  uint32_t first_value;
  uint32_t value_count;
};

// All bytes point into the entry.
struct RecordedCall {
  uint64_t time_ms = 0;
  double base = 0;
  std::span<const std::byte> reply;
  // Empty if the call has none.
  std::span<const std::byte> effects;
  std::vector<RecordedWrite> writes;
  std::vector<SqlValue> values;
};

// False for any other kind of entry, and for a call with a statement that has no number, has failed
// or is logged in the earlier form, or with a blob of several pieces.
bool ParseRecordedCall(std::span<const std::byte> entry, RecordedCall* call);

}  // namespace clustor
