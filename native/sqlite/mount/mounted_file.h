// The database file of a mounted connection, as SQLite calls it.
#pragma once

#include <memory>

#include "sqlite/library.h"
#include "sqlite/mount/mount.h"

namespace clustor {

// These two return a result code of SQLite, and initialize the file if that is SQLITE_OK.
int OpenMountedFile(const SqliteLibrary& library, sqlite3_file* file, std::shared_ptr<Mount> mount,
                    const char* name, int flags);
// REQUIRES: IsMountedFile(database).
int OpenMountedJournal(sqlite3_file* file, sqlite3_file* database);

bool IsMountedFile(const sqlite3_file* file);
// Call it for every new connection. Returns whether it is mounted.
bool NoteMountedConnection(SqliteApi api, sqlite3* database);

}  // namespace clustor
