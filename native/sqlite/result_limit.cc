#include "sqlite/result_limit.h"

#include <climits>
#include <utility>

#include "sqlite/activity.h"

namespace clustor {
namespace {

void SetProgressHandler(DriverConnection* connection, int period, int (*handler)(void*)) {
  connection->library->api->progress_handler(connection->database, period, handler, connection);
}

// A step calls handlers only if it began with one. This one is due at once, and then removes
// itself, because a call for every instruction would slow down long scans.
int AtStartOfStep(void* connection) {
  SetProgressHandler(static_cast<DriverConnection*>(connection), 0, nullptr);
  return 0;
}

// The trace of a row sets this handler, which is overdue by then. Its period is so long that
// SQLite calls it only once.
int AtEndOfStep(void* data) {
  auto* const connection = static_cast<DriverConnection*>(data);
  SetProgressHandler(connection, 1, AtStartOfStep);
  return connection->result_limit->is_exceeded ? 1 : 0;
}

}  // namespace

uint64_t RowContentBytes(SqliteApi api, sqlite3_stmt* statement) {
  uint64_t bytes = 0;
  const int column_count = api->column_count(statement);
  for (int column = 0; column < column_count; ++column) {
    const int type = api->column_type(statement, column);
    if (type != SQLITE_TEXT && type != SQLITE_BLOB) continue;
    bytes += static_cast<uint64_t>(api->column_bytes(statement, column));
  }
  return bytes;
}

void BeginResultLimit(DriverConnection* connection, std::string sql, uint64_t bytes_max) {
  if (connection->library->api->progress_handler == nullptr) return;
  connection->result_limit = ResultLimit{.sql = std::move(sql), .bytes_left = bytes_max};
  UpdateTrace(connection);
  SetProgressHandler(connection, 1, AtStartOfStep);
}

bool EndResultLimit(DriverConnection* connection) {
  if (!connection->result_limit) return false;
  const bool is_exceeded = connection->result_limit->is_exceeded;
  SetProgressHandler(connection, 0, nullptr);
  connection->result_limit.reset();
  UpdateTrace(connection);
  return is_exceeded;
}

void CountResultRow(DriverConnection* connection, sqlite3_stmt* statement) {
  const SqliteApi api = connection->library->api;
  ResultLimit& limit = *connection->result_limit;
  if (limit.statement == nullptr) {
    // The statement of a blob handle has no text.
    const char* const sql = api->sql(statement);
    if (sql != nullptr && limit.sql == sql) limit.statement = statement;
  }
  if (statement != limit.statement) return;
  const uint64_t bytes = RowContentBytes(api, statement);
  limit.is_exceeded = bytes > limit.bytes_left;
  if (!limit.is_exceeded) limit.bytes_left -= bytes;
  SetProgressHandler(connection, INT_MAX, AtEndOfStep);
}

}  // namespace clustor
