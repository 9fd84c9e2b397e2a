// DriverCall: what mounted connections have met during one call of a driver's method.
//
// Drivers ignore the result of sqlite3_reset, in which `INSERT ... RETURNING` commits. SQLite
// itself ignores a failed lock while it checks whether its schema is current. So src/database/mount
// wraps each method that can run SQL, and throws what is recorded here. Only such a call may write.
#pragma once

#include <cstdint>

#include "sqlite/library.h"
#include "sqlite/mount/call_timer.h"

namespace clustor {

class DriverCall {
 public:
  struct Result {
    // A result code of SQLite.
    int code;
    // Valid until the thread's next call.
    const char* message;
    // The mounted connection that has compiled SQL or taken a lock, or else that of Enter.
    uint32_t connection;
  };

  // Of the calling thread. A SQL function may make calls within a call.
  static DriverCall& Current();

  void Enter(const TimedCall& call = {});
  // `has_thrown`: whether the driver has reported an error itself.
  Result Leave(bool has_thrown);

  bool is_running() const { return depth_ > 0; }
  bool has_failed() const { return code_ != SQLITE_OK; }
  CallTimer& timer() { return timer_; }
  // These two do nothing outside a call. The first failure counts.
  void Fail(int code, const char* message);
  // A write transaction has ended without a commit, and SQLite may have an error that says why.
  void NoteRollback(SqliteApi api, sqlite3* database);
  void NoteClosed(const sqlite3* database);

 private:
  uint32_t depth_ = 0;
  int code_ = SQLITE_OK;
  CallTimer timer_;
  SqliteApi api_ = nullptr;
  sqlite3* rolled_back_ = nullptr;
  // Not a string: a driver may close its connections after the thread's destructors have run.
  char message_[768] = {};
};

}  // namespace clustor
