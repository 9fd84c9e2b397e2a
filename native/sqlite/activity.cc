#include "sqlite/activity.h"

#include "sqlite/page_vfs.h"
#include "sqlite/result_limit.h"
#include "sqlite/vfs_files.h"

namespace clustor {
namespace {

// The first version with sqlite3_txn_state.
constexpr int kTransactionStateVersion = 3034000;

uint32_t LeftoverLocks(SqliteApi api, sqlite3* database) {
  if (api->libversion_number() < kTransactionStateVersion) return 0;
  if (api->get_autocommit(database) == 0) return 0;
  const int state = api->txn_state(database, nullptr);
  if (state == SQLITE_TXN_NONE) return 0;
  return state == SQLITE_TXN_WRITE ? kLeftWriting : kLeftReading;
}

void NoteStatementStart(DriverConnection* connection, sqlite3_stmt* statement) {
  const SqliteApi api = connection->library->api;
  // SQLite counts reading the journal mode as a write.
  if (api->stmt_readonly(statement) == 0 &&
      api->strlike("PRAGMA%journal_mode", api->sql(statement), 0) != 0) {
    connection->activity |= kTriedToWrite;
  }
}

int HandleTrace(unsigned event, void* connection, void* statement, void*) {
  const auto handle = event == SQLITE_TRACE_ROW ? CountResultRow : NoteStatementStart;
  handle(static_cast<DriverConnection*>(connection), static_cast<sqlite3_stmt*>(statement));
  return 0;
}

}  // namespace

uint32_t TakeActivity(DriverConnection* connection) {
  const SqliteApi api = connection->library->api;
  sqlite3_file* const file = PagedFileOf(api, connection->database);
  return connection->activity.exchange(0) | LeftoverLocks(api, connection->database) |
         (file == nullptr ? 0 : TakeFileActivity(file));
}

void WatchWriteAttempts(DriverConnection* connection) {
  connection->watches_write_attempts = true;
  UpdateTrace(connection);
}

void UpdateTrace(DriverConnection* connection) {
  unsigned events = 0;
  if (connection->watches_write_attempts) events |= SQLITE_TRACE_STMT;
  if (connection->result_limit) events |= SQLITE_TRACE_ROW;
  connection->library->api->trace_v2(connection->database, events, HandleTrace, connection);
}

void RevokeAccess(DriverConnection* connection) {
  sqlite3_file* const file = PagedFileOf(connection->library->api, connection->database);
  if (file != nullptr) RevokeFile(file);
}

}  // namespace clustor
