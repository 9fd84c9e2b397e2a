#include "binding/executor.h"

#include "os/thread.h"

namespace clustor {
namespace {

struct ThreadTask {
  napi_env env;
  // Null if the thread has not started.
  Napi::AsyncWorker* worker = nullptr;
  // It is never called. It keeps the event loop alive, and its release runs FinishThreadTask there.
  napi_threadsafe_function ending = nullptr;
  Thread thread = {};
};

void* ExecuteThreadTask(void* data) {
  const ThreadTask& task = *static_cast<ThreadTask*>(data);
  task.worker->OnExecute(task.env);
  napi_release_threadsafe_function(task.ending, napi_tsfn_release);
  return nullptr;
}

// If the JavaScript thread ends first, this waits for the work, as libuv does.
void FinishThreadTask(napi_env env, void* data, void*) {
  auto* const task = static_cast<ThreadTask*>(data);
  task->thread.Join();
  if (task->worker != nullptr) task->worker->OnWorkComplete(env, napi_ok);
  delete task;
}

bool RunOnNewThread(Napi::Env env, Napi::AsyncWorker* worker) {
  auto* const task = new ThreadTask{env, worker};
  const auto ignore = [](napi_env, napi_value, void*, void*) {};
  if (napi_create_threadsafe_function(env, nullptr, nullptr, Napi::String::New(env, "clustor"), 0,
                                      1, task, FinishThreadTask, nullptr, ignore,
                                      &task->ending) != napi_ok) {
    delete task;
    return false;
  }
  if (task->thread.Start(ExecuteThreadTask, task)) return true;
  task->worker = nullptr;
  napi_release_threadsafe_function(task->ending, napi_tsfn_release);
  return false;
}

}  // namespace

void Run(Napi::Env env, Napi::AsyncWorker* worker) {
  if (!avoids_thread_pool || !RunOnNewThread(env, worker)) worker->Queue();
}

}  // namespace clustor
