// Stops a statement whose result is too large, before its driver copies the row into JavaScript.
// SQLITE_LIMIT_LENGTH cannot do that: it also limits the values that a statement only works with.
//
// SQLite's trace shows each finished row, but cannot fail the statement. The progress handler can,
// and SQLite calls it once more before sqlite3_step returns that row. A SQLite that is compiled
// without progress handlers returns the row, so callers must still measure what they get.
#pragma once

#include <cstdint>
#include <string>

#include "sqlite/library.h"

namespace clustor {

// The bytes of the texts and blobs in a statement's current row. It does not expand a zeroblob.
uint64_t RowContentBytes(SqliteApi api, sqlite3_stmt* statement);

// REQUIRES for the rest: the connection is open, and this is the thread of its driver.

// Limits the statement with this text: the step whose row exceeds the limit fails with
// SQLITE_INTERRUPT. The statements of its functions and virtual tables have no limit.
void BeginResultLimit(DriverConnection* connection, std::string sql, uint64_t bytes_max);
// Returns whether the limit has stopped the statement.
bool EndResultLimit(DriverConnection* connection);

// Handles SQLITE_TRACE_ROW.
void CountResultRow(DriverConnection* connection, sqlite3_stmt* statement);

}  // namespace clustor
