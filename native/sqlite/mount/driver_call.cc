#include "sqlite/mount/driver_call.h"

#include <cstdio>
#include <utility>

namespace clustor {

DriverCall& DriverCall::Current() {
  thread_local DriverCall call;
  return call;
}

void DriverCall::Enter(const TimedCall& call) {
  ++depth_;
  timer_.Enter(call);
}

DriverCall::Result DriverCall::Leave(bool has_thrown) {
  sqlite3* const database = std::exchange(rolled_back_, nullptr);
  if (database != nullptr && !has_thrown) {
    const int code = api_->extended_errcode(database);
    const bool is_error = code != SQLITE_OK && code != SQLITE_ROW && code != SQLITE_DONE;
    if (is_error) Fail(code, api_->errmsg(database));
  }
  // After a RELEASE whose commit has failed, SQLite rolls back and yet stays in a transaction.
  if (database != nullptr && has_failed() && api_->get_autocommit(database) == 0) {
    api_->exec(database, "ROLLBACK", nullptr, nullptr, nullptr);
  }
  --depth_;
  const uint32_t connection = timer_.Leave(has_thrown || has_failed());
  return {std::exchange(code_, SQLITE_OK), message_, connection};
}

void DriverCall::Fail(int code, const char* message) {
  if (!is_running() || has_failed()) return;
  code_ = code;
  std::snprintf(message_, sizeof(message_), "%s", message);
}

void DriverCall::NoteRollback(SqliteApi api, sqlite3* database) {
  if (!is_running()) return;
  api_ = api;
  rolled_back_ = database;
}

void DriverCall::NoteClosed(const sqlite3* database) {
  if (rolled_back_ == database) rolled_back_ = nullptr;
}

}  // namespace clustor
