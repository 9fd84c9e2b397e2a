// A virtual file system (sqlite.org/vfs.html) that shows a PageStore to SQLite as a database with a
// rollback journal. That journal serves only ROLLBACK and savepoints, and is a ScratchFile. A read
// transaction is a view of the store, so readers and the writer never wait for each other. All
// other files go to the driver's own VFS.
#pragma once

#include "sqlite/library.h"

namespace clustor {

// Fills in `library->vfs`. REQUIRES: the other fields are set.
void InitializeVfs(SqliteLibrary* library);

// The main database of a connection; null unless it is a PageStore.
sqlite3_file* PagedFileOf(SqliteApi api, sqlite3* database);
// Whether the main database of a connection is a PageStore.
bool IsPaged(SqliteApi api, sqlite3* database);

// Makes a connection read through the layers of its store, and commit to them (layer_stack.h).
// False unless it is paged and holds no lock.
bool ReadAhead(SqliteApi api, sqlite3* database);

// Stops the clock of SQL on the calling thread at a time since 1970. With 0 it runs again.
void SetSqlClock(int64_t now_ms);

}  // namespace clustor
