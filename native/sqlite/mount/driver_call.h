// DriverCall: what mounted connections have met during one call of a driver's method.
//
// Drivers ignore the result of sqlite3_reset, in which `INSERT ... RETURNING` commits. SQLite
// itself ignores a failed lock while it checks whether its schema is current. So src/database/mount
// wraps each method that can run SQL, and throws what is recorded here. Only such a call may write.
#pragma once

#include <cstdint>

#include "sqlite/library.h"

namespace clustor {

class DriverCall {
 public:
  struct Result {
    // A result code of SQLite.
    int code;
    // Valid until the thread's next call.
    const char* message;
    // Whether SQL was compiled for a mounted connection.
    bool has_used_mount;
  };

  // Of the calling thread. A SQL function may make calls within a call.
  static DriverCall& Current();

  void Enter() { ++depth_; }
  // `has_thrown`: whether the driver has reported an error itself.
  Result Leave(bool has_thrown);

  bool is_running() const { return depth_ > 0; }
  bool has_failed() const { return code_ != SQLITE_OK; }
  // These three do nothing outside a call. The first failure counts.
  void Fail(int code, const char* message);
  void NoteMount() { has_used_mount_ = is_running(); }
  // A write transaction has ended without a commit, and SQLite may have an error that says why.
  void NoteRollback(SqliteApi api, sqlite3* database);
  void NoteClosed(const sqlite3* database);

 private:
  uint32_t depth_ = 0;
  int code_ = SQLITE_OK;
  bool has_used_mount_ = false;
  SqliteApi api_ = nullptr;
  sqlite3* rolled_back_ = nullptr;
  // Not a string: a driver may close its connections after the thread's destructors have run.
  char message_[768] = {};
};

}  // namespace clustor
