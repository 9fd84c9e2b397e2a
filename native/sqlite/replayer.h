// Replayer: repeats the writes of a database's entries on a driver's connection, without passing
// their values through JavaScript. It must do what src/sqlite/guard/logged-writes.ts does. Where
// the outcome is not the recorded one, the caller rolls back, and JavaScript finds out why.
// The driver's thread only.
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "sqlite/library.h"
#include "sqlite/recorded_call.h"

namespace clustor {

// Shared with JavaScript, whose clock and random source read it while a statement runs.
struct ReplayCursor {
  double position;    // Of the entry in its batch.
  double write;       // Within that entry.
  double last_index;  // Of the last entry that has taken effect.
  double now_ms;
  double write_count;  // Of all runs; it tells two statements apart.
  // The statement that is running, or has had another outcome; -1 for none.
  double statement;
};

// What JavaScript needs to finish an entry. Offsets are in the batch's bytes.
struct ReplayedCall {
  uint32_t reply_start;
  uint32_t reply_end;
  uint32_t effects_start;
  uint32_t effects_end;
  uint32_t write_count;
};

// REQUIRES: two offsets within `bytes`, one index and one ReplayedCall for each entry.
struct ReplayBatch {
  std::span<const std::byte> bytes;
  std::span<const uint32_t> ranges;
  std::span<const double> indexes;
  std::span<ReplayedCall> replayed;
  // A savepoint after each call makes a full-text index write what it holds back.
  bool has_virtual_tables;
};

class Replayer {
 public:
  // The destructor frees no statement, because the driver's SQLite may be unloaded by then.
  explicit Replayer(std::shared_ptr<DriverConnection> connection)
      : connection_(std::move(connection)), api_(connection_->library->api) {}

  // Compiles a statement that JavaScript has checked, unless the number is too large.
  void Learn(uint32_t number, const std::string& sql);
  // Frees all statements. The connection cannot be closed before that.
  void Forget();
  // Runs entries from the cursor's position on, up to the first that it does not accept.
  void Run(const ReplayBatch& batch, ReplayCursor* cursor);

 private:
  bool Accepts(const ReplayCursor& cursor) const;
  bool RunCall(const ReplayBatch& batch, ReplayCursor* cursor);
  bool RunWrite(const RecordedWrite& write);
  bool Bind(sqlite3_stmt* statement, int position, const SqlValue& value) const;
  uint32_t HashRow(uint32_t hash, sqlite3_stmt* statement) const;
  bool Execute(const char* sql) const;

  const std::shared_ptr<DriverConnection> connection_;
  const SqliteApi api_;
  // By number; null for one that is unknown.
  std::vector<sqlite3_stmt*> statements_;
  RecordedCall call_;
};

}  // namespace clustor
