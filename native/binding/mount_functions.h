// The `NativeMounts` of src/native/mounts.ts.
#pragma once

#include "binding/node_addon_api.h"

namespace clustor {

Napi::Object MountFunctions(Napi::Env env);

}  // namespace clustor
