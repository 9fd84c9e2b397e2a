// The one place where a Status becomes a JavaScript error. src/native/native-error.ts is the other
// side: it makes a ClustorError of what is built here.
#pragma once

#include "base/status.h"
#include "binding/node_addon_api.h"

namespace clustor {

// An Error with `code` and, as far as they are known, errno, syscall, path, segment, offset,
// firstIndex, lastIndex, ownerPid. REQUIRES: !status.ok(); a handle scope.
Napi::Value ToJsError(Napi::Env env, const Status& status);

// Makes the current native function throw, unless its call is aborted already. REQUIRES:
// !status.ok().
void ThrowStatus(Napi::Env env, const Status& status);

// The same, for a function that must return a value.
inline Napi::Value Throw(Napi::Env env, const Status& status) {
  ThrowStatus(env, status);
  return env.Undefined();
}

}  // namespace clustor
