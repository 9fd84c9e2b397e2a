#include "binding/loop_waker.h"

namespace clustor {
namespace {

// The newest waker of this thread, while it has listeners. A thread has several environments if the
// addon is loaded more than once.
thread_local LoopWaker* newest_waker = nullptr;

}  // namespace

StatusOr<std::shared_ptr<LoopWaker>> LoopWaker::Of(napi_env env) {
  if (newest_waker != nullptr && newest_waker->env_ == env) return newest_waker->shared_from_this();
  std::shared_ptr<LoopWaker> waker(new LoopWaker(env));
  for (Lane& lane : waker->lanes_) {
    const Status opened = waker->OpenLane(&lane);
    if (opened.ok()) continue;
    waker->ReleaseLanes();
    return opened;
  }
  newest_waker = waker.get();
  return waker;
}

Status LoopWaker::OpenLane(Lane* lane) {
  lane->waker = this;
  const Napi::String name = Napi::String::New(env_, "clustor.log");
  const napi_status created = napi_create_threadsafe_function(
      env_, nullptr, nullptr, name, 0, 1, nullptr, nullptr, lane, CallJs, &lane->function);
  if (created != napi_ok) return Status(StatusCode::kInternal, "no thread-safe function");
  // An idle log must not keep the process alive.
  if (napi_unref_threadsafe_function(env_, lane->function) != napi_ok) {
    return Status(StatusCode::kInternal, "the thread-safe function cannot be released");
  }
  return Status::Ok();
}

void LoopWaker::ReleaseLanes() {
  for (Lane& lane : lanes_) {
    if (lane.function == nullptr) continue;
    // It fails only when Node has taken it down already.
    static_cast<void>(napi_release_threadsafe_function(lane.function, napi_tsfn_abort));
    lane.function = nullptr;
  }
}

LoopWaker::ListenerId LoopWaker::Join(Listener* listener) {
  listeners_.emplace(++last_id_, listener);
  return last_id_;
}

void LoopWaker::Leave(ListenerId id) {
  Abandon(id);
  if (listeners_.empty()) ReleaseLanes();
}

void LoopWaker::Abandon(ListenerId id) {
  listeners_.erase(id);
  if (listeners_.empty() && newest_waker == this) newest_waker = nullptr;
}

bool LoopWaker::Wake(ListenerId id) {
  const Lane& lane = lanes_[open_lane_.load(std::memory_order_relaxed)];
  void* const data = reinterpret_cast<void*>(id);
  return napi_call_threadsafe_function(lane.function, data, napi_tsfn_nonblocking) == napi_ok;
}

void LoopWaker::Hold() {
  if (hold_count_++ == 0) static_cast<void>(napi_ref_threadsafe_function(env_, lanes_[0].function));
}

void LoopWaker::Unhold() {
  if (--hold_count_ == 0) {
    static_cast<void>(napi_unref_threadsafe_function(env_, lanes_[0].function));
  }
}

void LoopWaker::CallJs(napi_env env, napi_value, void* context, void* data) {
  if (env == nullptr) return;  // The function was released, or the environment goes down.
  const Lane* const lane = static_cast<Lane*>(context);
  LoopWaker* const waker = lane->waker;
  waker->open_lane_.store(lane == &waker->lanes_[0] ? 1 : 0, std::memory_order_relaxed);
  const auto found = waker->listeners_.find(reinterpret_cast<ListenerId>(data));
  if (found == waker->listeners_.end()) return;
  const Napi::HandleScope scope(env);
  found->second->OnWake();
}

}  // namespace clustor
