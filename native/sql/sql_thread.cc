#include "sql/sql_thread.h"

#include <utility>

namespace clustor::sql {
namespace {

constexpr int kOpenReadWrite = 2;
constexpr int kDefensive = 1010;
constexpr int kQuotedStringsInRows = 1013;
constexpr int kQuotedStringsInSchema = 1014;
// What a value counts besides its bytes, as in src/machine/database/script.ts.
constexpr uint64_t kCellBytes = 16;

// SQLite passes a function nothing but its context, which only the table of functions can read.
thread_local const Api* running_api = nullptr;

void RefuseCall(Context* context, int, Value**) {
  running_api->ResultError(context, "this function needs the event loop");
}

}  // namespace

bool SqlThread::Open(const DriverConnection& driver) {
  const char* const path = driver.db == nullptr ? nullptr : api_.FileName(driver.db);
  if (path == nullptr || *path == '\0') return false;
  return api_.Open(path, &db_, kOpenReadWrite) == kOk &&
         api_.Configure(db_, kDefensive, 1) == kOk &&
         api_.Configure(db_, kQuotedStringsInRows, 0) == kOk &&
         api_.Configure(db_, kQuotedStringsInSchema, 0) == kOk;
}

bool SqlThread::Refuse(const std::string& name, bool is_deterministic) {
  const int flags = kUtf8 | (is_deterministic ? kDeterministic : 0);
  return api_.CreateFunction(db_, name.c_str(), -1, flags, nullptr, RefuseCall, nullptr) == kOk;
}

Outcome SqlThread::Run(const std::string& sql, uint64_t result_bytes_max) {
  running_api = &api_;
  Outcome outcome;
  for (const char* rest = sql.c_str(); *rest != '\0' && outcome.code == kOk;) {
    Statement* statement = nullptr;
    int code = api_.Prepare(db_, rest, &statement, &rest);
    if (statement != nullptr) code = ReadRows(statement, result_bytes_max, &outcome);
    if (code != kOk) {
      outcome.code = api_.ExtendedErrorCode(db_);
      outcome.message = api_.ErrorMessage(db_);
    }
    api_.Finalize(statement);
  }
  return outcome;
}

bool SqlThread::Start(std::string sql, uint64_t result_bytes_max) {
  thread_.Join();
  sql_ = std::move(sql);
  result_bytes_max_ = result_bytes_max;
  is_running_.store(true, std::memory_order_release);
  const auto run = [](void* argument) -> void* {
    auto* const self = static_cast<SqlThread*>(argument);
    self->outcome_ = self->Run(self->sql_, self->result_bytes_max_);
    self->is_running_.store(false, std::memory_order_release);
    return nullptr;
  };
  if (thread_.Start(run, this)) return true;
  is_running_.store(false, std::memory_order_release);
  return false;
}

Outcome SqlThread::Take() { return std::exchange(outcome_, {}); }

void SqlThread::Close() {
  // An interrupt is lost if the statement has not begun yet.
  for (; IsRunning(); SleepMs(1)) api_.Interrupt(db_);
  thread_.Join();
  if (db_ != nullptr) api_.Close(std::exchange(db_, nullptr));
}

int SqlThread::ReadRows(Statement* statement, uint64_t bytes_max, Outcome* outcome) const {
  int code = api_.Step(statement);
  // The first step compiles the statement again if the schema has changed.
  const int column_count = bytes_max == 0 ? 0 : api_.ColumnCount(statement);
  for (int column = 0; column < column_count; ++column) {
    const char* const name = api_.ColumnName(statement, column);
    outcome->columns.emplace_back(name == nullptr ? "" : name);
  }
  for (uint64_t bytes = 0; code == kRow; code = api_.Step(statement)) {
    const size_t cell_count = outcome->cells.size();
    for (int column = 0; column < column_count; ++column) {
      outcome->cells.push_back(ReadCell(statement, column));
      bytes += kCellBytes + outcome->cells.back().bytes.size();
    }
    if (bytes <= bytes_max) continue;
    outcome->cells.resize(cell_count);
    outcome->is_cut = true;
    return kOk;
  }
  return code == kDone ? kOk : code;
}

Cell SqlThread::ReadCell(Statement* statement, int column) const {
  Cell cell;
  cell.type = api_.TypeOfColumn(statement, column);
  if (cell.type == kInteger) cell.integer = api_.ColumnInteger(statement, column);
  if (cell.type == kFloat) cell.real = api_.ColumnDouble(statement, column);
  if (cell.type != kText && cell.type != kBlob) return cell;
  const void* const data =
      cell.type == kText ? api_.ColumnText(statement, column) : api_.ColumnBlob(statement, column);
  const auto byte_count = static_cast<size_t>(api_.ColumnBytes(statement, column));
  if (data != nullptr) cell.bytes.assign(static_cast<const char*>(data), byte_count);
  return cell;
}

}  // namespace clustor::sql
