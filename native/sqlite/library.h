// The addon is also a SQLite extension. It links no SQLite: each driver has its own, and hands over
// a table of its functions when a connection loads the addon.
#pragma once

// Declares the table without redirecting the names of SQLite's functions to a global one.
#define SQLITE_CORE
#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "pages/page_store.h"
#include "sqlite/call_guard.h"
#include "vendor/sqlite3ext.h"

namespace clustor {

using SqliteApi = const sqlite3_api_routines*;

// The SQLite of one driver. It lives as long as the process.
struct SqliteLibrary {
  // First, so that a pointer to it leads here.
  sqlite3_vfs vfs;
  // The default of the driver, which gets all files that are not paged.
  sqlite3_vfs* system_vfs;
  SqliteApi api;
  char vfs_name[32];
  // Whether a driver uses it whose methods are not wrapped (src/database/mount/other-drivers.ts).
  std::atomic<bool> has_other_driver;
};

// Returns the result of sqlite3_extension_init.
int LoadIntoSqlite(SqliteApi api, sqlite3* loader);

// Makes our VFS the default for good, so that every connection can find the mounts.
void KeepVfsDefault(SqliteLibrary* library);

// The library that has loaded the addon on this thread since the last call, or null.
SqliteLibrary* TakeLoadedLibrary();

// See result_limit.h.
struct ResultLimit {
  std::string sql;
  uint64_t bytes_left = 0;
  // The statement with that text; null until its first row.
  const sqlite3_stmt* statement = nullptr;
  bool is_exceeded = false;
};

// A connection that a driver owns, and may close at any time on its thread.
struct DriverConnection {
  explicit DriverConnection(SqliteLibrary* its_library) : library(its_library) {}

  SqliteLibrary* const library;
  // Null for a plain file.
  std::shared_ptr<PageStore> store;
  // Null once it is closed. Only the driver's thread changes it, and not while it is armed.
  sqlite3* database = nullptr;
  CallGuard guard;
  // Bits of Activity. The watchdog's thread sets one.
  mutable std::atomic<uint32_t> activity{0};
  // See WatchWriteAttempts.
  bool watches_write_attempts = false;
  std::optional<ResultLimit> result_limit;
  // See ReadAhead.
  bool is_ahead = false;
  // What SQL took for the current time in its last call; 0 for the system's clock.
  int64_t now_ms = 0;
};

// While this exists, a connection that the calling thread opens to the store's path uses the store.
// Each connection gets the SQL function _clustor_connection(), which returns its position here.
class ConnectionScope {
 public:
  // Without a store it only collects connections.
  ConnectionScope(SqliteLibrary* library, std::shared_ptr<PageStore> store);
  ~ConnectionScope();
  ConnectionScope(const ConnectionScope&) = delete;
  ConnectionScope& operator=(const ConnectionScope&) = delete;

  // The innermost one of the calling thread, or null.
  static ConnectionScope* Current();

  // The store for a file that SQLite opens, or null.
  std::shared_ptr<PageStore> StoreFor(const char* full_path) const;
  // Null for an unknown position, or if there is a store and that connection does not use it.
  std::shared_ptr<DriverConnection> Find(size_t position) const;

 private:
  friend int NoteConnection(sqlite3* database, char** error, SqliteApi api);

  SqliteLibrary* const library_;
  const std::shared_ptr<PageStore> store_;
  ConnectionScope* const outer_;
  std::string full_path_;
  std::vector<std::shared_ptr<DriverConnection>> connections_;
};

// Makes the next VACUUM of a connection, or its first transaction, leave room for seals.
void ReserveSealBytes(SqliteApi api, sqlite3* database);

}  // namespace clustor
