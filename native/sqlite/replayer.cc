#include "sqlite/replayer.h"

#include <algorithm>
#include <bit>
#include <utility>

namespace clustor {
namespace {

constexpr uint32_t kStatementCountMax = 1000;
// The low bits of a check say whether, and in which form, its rows were read.
constexpr uint32_t kRowFormMask = 3;
constexpr uint32_t kHashMask = (1u << 30) - 1 - kRowFormMask;

// The hash of src/machine/codec/fingerprint.ts, and its marks for the types.
constexpr uint32_t kBytesMark = 3;
constexpr uint32_t kTextMark = 4;
constexpr uint32_t kNullMark = 9;

uint32_t Mix(uint32_t hash, uint32_t word) {
  const uint32_t product = (hash ^ word) * 0x85ebca6b;
  return (product ^ (product >> 13)) + 0x6b43a9b5;
}

uint32_t MixNumber(uint32_t hash, double value) {
  const auto bits = std::bit_cast<uint64_t>(value);
  return Mix(Mix(hash, static_cast<uint32_t>(bits >> 32)), static_cast<uint32_t>(bits));
}

template <typename Unit>
uint32_t MixUnits(uint32_t hash, const void* units, int byte_count) {
  const size_t count = units == nullptr ? 0 : static_cast<size_t>(byte_count) / sizeof(Unit);
  for (const Unit unit : std::span(static_cast<const Unit*>(units), count)) hash = Mix(hash, unit);
  return hash;
}

uint32_t OffsetIn(std::span<const std::byte> bytes, const std::byte* position) {
  return static_cast<uint32_t>(position - bytes.data());
}

}  // namespace

void Replayer::Learn(uint32_t number, const std::string& sql) {
  if (connection_->database == nullptr || number >= kStatementCountMax) return;
  if (statements_.size() <= number) statements_.resize(number + 1);
  api_->finalize(statements_[number]);
  api_->prepare_v3(connection_->database, sql.data(), static_cast<int>(sql.size()),
                   SQLITE_PREPARE_PERSISTENT, &statements_[number], nullptr);
}

void Replayer::Forget() {
  for (sqlite3_stmt* statement : std::exchange(statements_, {})) api_->finalize(statement);
}

void Replayer::Run(const ReplayBatch& batch, ReplayCursor* cursor) {
  cursor->statement = -1;
  if (connection_->database == nullptr) return;
  for (auto at = static_cast<size_t>(cursor->position); at < batch.indexes.size(); ++at) {
    const uint32_t start = batch.ranges[2 * at];
    const auto entry = batch.bytes.subspan(start, batch.ranges[2 * at + 1] - start);
    if (!ParseRecordedCall(entry, &call_) || !Accepts(*cursor)) return;
    cursor->now_ms = std::max(cursor->now_ms, static_cast<double>(call_.time_ms));
    if (!call_.writes.empty() && !RunCall(batch, cursor)) return;
    const uint32_t reply = OffsetIn(batch.bytes, call_.reply.data());
    const uint32_t effects = OffsetIn(batch.bytes, call_.effects.data());
    batch.replayed[at] = {reply, reply + static_cast<uint32_t>(call_.reply.size()), effects,
                          effects + static_cast<uint32_t>(call_.effects.size()),
                          static_cast<uint32_t>(call_.writes.size())};
    cursor->statement = -1;
    cursor->last_index = batch.indexes[at];
    cursor->position = static_cast<double>(at + 1);
  }
}

bool Replayer::Accepts(const ReplayCursor& cursor) const {
  const auto is_known = [this](const RecordedWrite& write) {
    if (write.statement >= statements_.size() || !statements_[write.statement]) return false;
    return std::cmp_equal(api_->bind_parameter_count(statements_[write.statement]),
                          write.value_count);
  };
  return call_.base == cursor.last_index && std::ranges::all_of(call_.writes, is_known);
}

bool Replayer::RunCall(const ReplayBatch& batch, ReplayCursor* cursor) {
  sqlite3* const database = connection_->database;
  cursor->statement = call_.writes.front().statement;
  // Every call begins with last_insert_rowid() = 0 and changes() = 1.
  api_->set_last_insert_rowid(database, 0);
  if (api_->changes(database) != 1 && !Execute("REPLACE INTO _clustor_header VALUES (0, NULL)")) {
    return false;
  }
  cursor->write = 0;
  for (const RecordedWrite& write : call_.writes) {
    cursor->statement = write.statement;
    ++cursor->write_count;
    if (!RunWrite(write)) return false;
    ++cursor->write;
  }
  if (batch.has_virtual_tables && !Execute("SAVEPOINT command; RELEASE command")) return false;
  int violates_keys = 0;
  int unused = 0;
  api_->db_status(database, SQLITE_DBSTATUS_DEFERRED_FKS, &violates_keys, &unused, 0);
  return violates_keys == 0;
}

bool Replayer::RunWrite(const RecordedWrite& write) {
  sqlite3* const database = connection_->database;
  sqlite3_stmt* const statement = statements_[write.statement];
  bool is_bound = true;
  for (uint32_t i = 0; i < write.value_count; ++i) {
    is_bound &= Bind(statement, static_cast<int>(i + 1), call_.values[write.first_value + i]);
  }
  // The first step makes all changes, also with RETURNING.
  int result = is_bound ? api_->step(statement) : SQLITE_MISUSE;
  uint32_t hash = MixNumber(1, static_cast<double>(api_->last_insert_rowid(database)));
  const uint32_t form = result == SQLITE_ROW ? write.check & kRowFormMask : 0;
  for (; result == SQLITE_ROW; result = api_->step(statement)) {
    if (form != 0) hash = HashRow(hash, statement);
  }
  const bool is_done = api_->reset(statement) == SQLITE_OK && result == SQLITE_DONE;
  // Text and blobs point into the batch.
  api_->clear_bindings(statement);
  return is_done && std::cmp_equal(api_->changes(database), write.row_count) &&
         ((hash & kHashMask) | form) == write.check;
}

bool Replayer::Bind(sqlite3_stmt* statement, int position, const SqlValue& value) const {
  const auto* const text = reinterpret_cast<const char*>(value.bytes.data());
  const auto count = static_cast<int>(value.bytes.size());
  switch (value.type) {
    case SqlValue::Type::kNull:
      return api_->bind_null(statement, position) == SQLITE_OK;
    case SqlValue::Type::kInteger:
      return api_->bind_int64(statement, position, value.integer) == SQLITE_OK;
    case SqlValue::Type::kReal:
      return api_->bind_double(statement, position, value.real) == SQLITE_OK;
    case SqlValue::Type::kText:
      return api_->bind_text(statement, position, text, count, SQLITE_STATIC) == SQLITE_OK;
    case SqlValue::Type::kBlob:
      return api_->bind_blob(statement, position, text, count, SQLITE_STATIC) == SQLITE_OK;
  }
  return false;
}

uint32_t Replayer::HashRow(uint32_t hash, sqlite3_stmt* statement) const {
  for (int column = 0; column < api_->column_count(statement); ++column) {
    const int type = api_->column_type(statement, column);
    if (type == SQLITE_NULL) {
      hash = Mix(hash, kNullMark);
    } else if (type == SQLITE_TEXT) {
      const void* const units = api_->column_text16(statement, column);
      hash =
          MixUnits<char16_t>(Mix(hash, kTextMark), units, api_->column_bytes16(statement, column));
    } else if (type == SQLITE_BLOB) {
      const void* const bytes = api_->column_blob(statement, column);
      hash = MixUnits<uint8_t>(Mix(hash, kBytesMark), bytes, api_->column_bytes(statement, column));
    } else {
      hash = MixNumber(hash, api_->column_double(statement, column));
    }
  }
  return hash;
}

bool Replayer::Execute(const char* sql) const {
  return api_->exec(connection_->database, sql, nullptr, nullptr, nullptr) == SQLITE_OK;
}

}  // namespace clustor
