// The watchdog and the threads of SQL: what src/native/sql.ts declares as `NativeSql`.
#pragma once

#include <napi.h>

namespace clustor {

// Takes SQLite's table of functions, and returns SQLite's code. The addon then stays loaded,
// because the watchdog's thread outlives every connection.
int InitializeSqlExtension(const void* table);

Napi::Object SqlFunctions(Napi::Env env);

}  // namespace clustor
