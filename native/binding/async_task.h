// AsyncTask: work on a libuv thread (executor.h), then a settled promise on the JavaScript thread.
// For everything that waits for the disk and is not an append.
#pragma once

#include <functional>
#include <optional>
#include <utility>

#include "base/status.h"
#include "binding/executor.h"
#include "binding/js_error.h"
#include "binding/node_addon_api.h"

namespace clustor {

template <typename Result>
class AsyncTask final : public Napi::AsyncWorker {
 public:
  // Runs on a libuv thread; must not touch JavaScript.
  using Work = std::function<StatusOr<Result>()>;
  // Runs on the JavaScript thread with the outcome; its value resolves the promise.
  using Convert = std::function<Napi::Value(Napi::Env, Result&)>;
  // Runs on the JavaScript thread before the promise is rejected, or if the work never starts.
  using OnFailure = std::function<void(Napi::Env)>;

  // `what` names the work in traces of asynchronous resources. The work of an aborted call does not
  // start, because its arguments may have been read only in part.
  static Napi::Value Run(
      Napi::Env env, const char* what, Work work, Convert convert,
      OnFailure on_failure = [](Napi::Env) {}) {
    napi_deferred deferred = nullptr;
    napi_value promise = nullptr;
    if (IsCallAborted(env) || napi_create_promise(env, &deferred, &promise) != napi_ok) {
      on_failure(env);
      return {};
    }
    // The task deletes itself when it is done.
    clustor::Run(env, new AsyncTask(env, what, deferred, std::move(work), std::move(convert),
                                    std::move(on_failure)));
    return {env, promise};
  }

 private:
  AsyncTask(Napi::Env env, const char* what, napi_deferred deferred, Work work, Convert convert,
            OnFailure on_failure)
      : Napi::AsyncWorker(env, what),
        deferred_(deferred),
        work_(std::move(work)),
        convert_(std::move(convert)),
        on_failure_(std::move(on_failure)) {}

  void Execute() override { outcome_.emplace(work_()); }

  void OnOK() override {
    const Napi::HandleScope scope(Env());
    napi_status settled = napi_ok;
    if (outcome_->ok()) {
      settled = napi_resolve_deferred(Env(), deferred_, convert_(Env(), outcome_->value()));
    } else {
      on_failure_(Env());
      settled = napi_reject_deferred(Env(), deferred_, ToJsError(Env(), outcome_->status()));
    }
    if (settled != napi_ok) ThrowLastError(Env());
  }

  const napi_deferred deferred_;
  const Work work_;
  const Convert convert_;
  const OnFailure on_failure_;
  std::optional<StatusOr<Result>> outcome_;
};

}  // namespace clustor
