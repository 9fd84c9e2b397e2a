// Finds the database files that an application writes beside its mounts, which nothing replicates.
#pragma once

#include "sqlite/library.h"

namespace clustor {

// Reports each file to which this connection commits, with Mount::NoteLocalWrite. Temporary and
// in-memory databases have no file, and the target of a backup or of VACUUM INTO gets no commit.
void WatchLocalWrites(SqliteApi api, sqlite3* database);

}  // namespace clustor
