// The `NativePages` of src/native/pages.ts.
#pragma once

#include <memory>

#include "binding/node_addon_api.h"
#include "pages/page_store.h"

namespace clustor {

Napi::Object PageFunctions(Napi::Env env);

// The store behind a handle of `open`; null for any other value.
std::shared_ptr<PageStore> ToPageStore(const Napi::Value& value);

}  // namespace clustor
