// The PageLog of a page store, for JavaScript: src/native/pages.ts.
#pragma once

#include "binding/node_addon_api.h"

namespace clustor {

void AddPageLogFunctions(Napi::Env env, Napi::Object functions);

}  // namespace clustor
