#include "sqlite/sql_thread.h"

#include <utility>

#include "sqlite/page_vfs.h"
#include "sqlite/result_limit.h"

namespace clustor {
namespace {

// What a value counts besides its bytes, as in src/database/tasks/script.ts.
constexpr uint64_t kCellBytes = 16;

// SQLite passes a function nothing but its context, which only the table of functions can read.
thread_local SqliteApi running_api = nullptr;

void RefuseCall(sqlite3_context* context, int, sqlite3_value**) {
  running_api->result_error(context, "this function needs the event loop", -1);
}

}  // namespace

bool SqlThread::Open(const DriverConnection& driver) {
  const char* const path = driver.database ? api_->db_filename(driver.database, "main") : nullptr;
  if (path == nullptr || *path == '\0') return false;
  SqliteLibrary* const library = driver.library;
  const sqlite3_vfs& vfs = driver.store == nullptr ? *library->system_vfs : library->vfs;
  const ConnectionScope scope(library, driver.store);
  now_ms_ = driver.now_ms;
  const auto configure = [this](int option, int value) {
    return api_->db_config(db_, option, value, static_cast<int*>(nullptr)) == SQLITE_OK;
  };
  return api_->open_v2(path, &db_, SQLITE_OPEN_READWRITE, vfs.zName) == SQLITE_OK &&
         (driver.store == nullptr || IsPaged(api_, db_)) &&
         (!driver.is_ahead || ReadAhead(api_, db_)) && configure(SQLITE_DBCONFIG_DEFENSIVE, 1) &&
         configure(SQLITE_DBCONFIG_DQS_DML, 0) && configure(SQLITE_DBCONFIG_DQS_DDL, 0);
}

bool SqlThread::Refuse(const std::string& name, bool is_deterministic) {
  const int flags = SQLITE_UTF8 | (is_deterministic ? SQLITE_DETERMINISTIC : 0);
  return api_->create_function(db_, name.c_str(), -1, flags, nullptr, RefuseCall, nullptr,
                               nullptr) == SQLITE_OK;
}

SqlOutcome SqlThread::Run(const std::string& sql, uint64_t result_bytes_max) {
  running_api = api_;
  SetSqlClock(now_ms_);
  SqlOutcome outcome;
  for (const char* rest = sql.c_str(); *rest != '\0' && outcome.code == SQLITE_OK;) {
    sqlite3_stmt* statement = nullptr;
    int code = api_->prepare_v2(db_, rest, -1, &statement, &rest);
    if (statement != nullptr) code = ReadRows(statement, result_bytes_max, &outcome);
    if (code != SQLITE_OK) {
      outcome.code = api_->extended_errcode(db_);
      outcome.message = api_->errmsg(db_);
    }
    api_->finalize(statement);
  }
  SetSqlClock(0);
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

SqlOutcome SqlThread::Take() { return std::exchange(outcome_, {}); }

void SqlThread::Close() {
  // An interrupt is lost if the statement has not begun yet.
  for (; IsRunning(); SleepMs(1)) api_->interruptx(db_);
  thread_.Join();
  if (db_ != nullptr) api_->close(std::exchange(db_, nullptr));
}

int SqlThread::ReadRows(sqlite3_stmt* statement, uint64_t bytes_max, SqlOutcome* outcome) const {
  int code = api_->step(statement);
  // The first step compiles the statement again if the schema has changed.
  const int column_count = bytes_max == 0 ? 0 : api_->column_count(statement);
  for (int column = 0; column < column_count; ++column) {
    const char* const name = api_->column_name(statement, column);
    outcome->columns.emplace_back(name == nullptr ? "" : name);
  }
  for (uint64_t bytes = 0; code == SQLITE_ROW; code = api_->step(statement)) {
    if (column_count == 0) continue;
    bytes += kCellBytes * static_cast<uint64_t>(column_count) + RowContentBytes(api_, statement);
    if (bytes > bytes_max) {
      outcome->is_cut = true;
      return SQLITE_OK;
    }
    for (int column = 0; column < column_count; ++column) {
      outcome->cells.push_back(ReadCell(statement, column));
    }
  }
  return code == SQLITE_DONE ? SQLITE_OK : code;
}

SqlCell SqlThread::ReadCell(sqlite3_stmt* statement, int column) const {
  SqlCell cell;
  cell.type = api_->column_type(statement, column);
  if (cell.type == SQLITE_INTEGER) cell.integer = api_->column_int64(statement, column);
  if (cell.type == SQLITE_FLOAT) cell.real = api_->column_double(statement, column);
  if (cell.type != SQLITE_TEXT && cell.type != SQLITE_BLOB) return cell;
  const void* const data = cell.type == SQLITE_TEXT
                               ? static_cast<const void*>(api_->column_text(statement, column))
                               : api_->column_blob(statement, column);
  const auto byte_count = static_cast<size_t>(api_->column_bytes(statement, column));
  if (data != nullptr) cell.bytes.assign(static_cast<const char*>(data), byte_count);
  return cell;
}

}  // namespace clustor
