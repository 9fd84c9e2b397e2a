// Where the work of an AsyncTask runs. Two definitions: executor.cc hands it to libuv;
// native/simulation/executor.cc runs it at once, so that nothing depends on threads.
#pragma once

#include "binding/node_addon_api.h"

namespace clustor {

// Gives each task of the calling thread a thread of its own. `sqlite3` can occupy all of libuv's
// with calls that wait for a mount, and so for these tasks.
inline thread_local bool avoids_thread_pool = false;

// Runs Execute of the worker, then OnOK on the JavaScript thread; the worker deletes itself.
void Run(Napi::Env env, Napi::AsyncWorker* worker);

}  // namespace clustor
