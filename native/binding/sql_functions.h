// The watchdog and the threads of SQL: what src/native/sql.ts declares as `NativeSql`.
#pragma once

#include "binding/node_addon_api.h"

namespace clustor {

Napi::Object SqlFunctions(Napi::Env env);

}  // namespace clustor
