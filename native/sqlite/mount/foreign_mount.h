// Paths that another process mounts. SQLite would only say that the placeholder is not a database,
// and where that is missing it would create a local one. Any thread may call these.
#pragma once

#include <string>

#include "sqlite/library.h"

namespace clustor {

// From now on, each statement on that path fails with SQLITE_NOTADB and the message.
void AddForeignMount(const std::string& path, const std::string& message);
// Returns whether the path is such a mount, and then initializes the file.
bool OpenForeignMount(sqlite3_file* file, const char* path);

}  // namespace clustor
