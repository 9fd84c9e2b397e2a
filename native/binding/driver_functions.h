// What src/native/mount-drivers.ts declares.
#pragma once

#include "binding/node_addon_api.h"
#include "sqlite/mount/statement_log.h"

namespace clustor {

Napi::Object DriverFunctions(Napi::Env env);
// Reads the arguments of `enterCall`.
TimedCall ToTimedCall(const Napi::CallbackInfo& info);

}  // namespace clustor
