#include "sqlite/result_limit.h"

#include <utility>

#include "sqlite/activity.h"

namespace clustor {
namespace {

void SetProgressHandler(DriverConnection* connection, int (*handler)(void*)) {
  connection->library->api->progress_handler(connection->database, 1, handler, connection);
}

// A step calls a handler only if it began with one. This one then removes itself, because a call
// for every instruction would slow down long scans.
int StopIfExceeded(void* data) {
  auto* const connection = static_cast<DriverConnection*>(data);
  SetProgressHandler(connection, nullptr);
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
}

void WatchNextRow(DriverConnection* connection) {
  if (connection->result_limit) SetProgressHandler(connection, StopIfExceeded);
}

bool EndResultLimit(DriverConnection* connection) {
  if (!connection->result_limit) return false;
  const bool is_exceeded = connection->result_limit->is_exceeded;
  SetProgressHandler(connection, nullptr);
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
  if (bytes <= limit.bytes_left) {
    limit.bytes_left -= bytes;
    return;
  }
  limit.is_exceeded = true;
  SetProgressHandler(connection, StopIfExceeded);
}

}  // namespace clustor
