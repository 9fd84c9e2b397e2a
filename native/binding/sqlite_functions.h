// The `NativeSqlite` of src/native/sqlite.ts. Its handles are those of handles.h, for the types
// SqliteLibrary and DriverConnection.
#pragma once

#include "binding/node_addon_api.h"

namespace clustor {

Napi::Object SqliteFunctions(Napi::Env env);

}  // namespace clustor
