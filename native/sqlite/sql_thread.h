// A further connection to a driver's database, whose statements run on a thread.
#pragma once

#include <atomic>
#include <cstdint>
#include <string>
#include <vector>

#include "os/thread.h"
#include "sqlite/library.h"

namespace clustor {

struct SqlCell {
  int type = SQLITE_NULL;
  int64_t integer = 0;
  double real = 0;
  std::string bytes;
};

struct SqlOutcome {
  // SQLite's extended result code, and its message.
  int code = SQLITE_OK;
  std::string message;
  std::vector<std::string> columns;
  // Row after row.
  std::vector<SqlCell> cells;
  // The statement was ended early, because its rows exceeded the limit.
  bool is_cut = false;
};

// All methods are called by one thread, and none but IsRunning and Close while a statement runs.
class SqlThread {
 public:
  explicit SqlThread(SqliteApi api) : api_(api) {}
  ~SqlThread() { Close(); }

  // Opens the file of `driver`, with its layers and its clock, and the strictest settings that a
  // driver has.
  bool Open(const DriverConnection& driver);
  // For its next VACUUM INTO.
  void ReserveRoomForSeals() { ReserveSealBytes(api_, db_); }
  // Makes each call of a function fail, in place of the built-in one.
  bool Refuse(const std::string& name, bool is_deterministic);
  // Runs statements on the calling thread. With a limit of 0, their rows are discarded.
  SqlOutcome Run(const std::string& sql, uint64_t result_bytes_max);
  // Begins Run on the thread. False when the system has no thread to give.
  bool Start(std::string sql, uint64_t result_bytes_max);
  bool IsRunning() const { return is_running_.load(std::memory_order_acquire); }
  bool IsOpen() const { return db_ != nullptr; }
  // The outcome of the last Start.
  SqlOutcome Take();
  // Interrupts a running statement, waits for it, and rolls back.
  void Close();

 private:
  int ReadRows(sqlite3_stmt* statement, uint64_t bytes_max, SqlOutcome* outcome) const;
  SqlCell ReadCell(sqlite3_stmt* statement, int column) const;

  const SqliteApi api_;
  sqlite3* db_ = nullptr;
  int64_t now_ms_ = 0;
  Thread thread_;
  // While it is true, the fields below belong to the thread.
  std::atomic<bool> is_running_ = false;
  std::string sql_;
  uint64_t result_bytes_max_ = 0;
  SqlOutcome outcome_;
};

}  // namespace clustor
