// ScriptEnv: an Env whose files, clocks and random bytes are those of a JavaScript object
// (NativeSystem in test/sim/world/runtime/native-system.ts). The log and node:fs therefore share
// one simulated disk. JavaScript thread only.
#pragma once

#include "binding/node_addon_api.h"
#include "os/env.h"

namespace clustor::test {

// The one ScriptEnv of the calling thread. REQUIRES: SetScriptSystem was called on it.
Env* ScriptEnv();

// setSystem(system): the object that ScriptEnv calls from now on.
void SetScriptSystem(const Napi::CallbackInfo& info);

// setClock(nanoseconds): what its monotonic clock shows from now on.
void SetScriptClock(const Napi::CallbackInfo& info);

}  // namespace clustor::test
