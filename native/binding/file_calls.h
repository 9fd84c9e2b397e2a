// File calls for a directory that may never answer, such as a backup on a network mount. Each runs
// on a thread of its own. A call that hangs then takes none of libuv's four threads, and nothing
// joins it when its environment or the process ends.
#pragma once

#include "binding/node_addon_api.h"

namespace clustor {

// callFiles(name, paths, bytes) of src/native/addon.ts.
Napi::Value CallFilesJs(const Napi::CallbackInfo& info);

}  // namespace clustor
