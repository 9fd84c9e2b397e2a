// LoopWaker: lets any thread have the JavaScript thread of an environment call a listener. All logs
// of an environment share one, because libuv checks every async handle whenever one is signaled.
//
// It has two ThreadSafeFunctions. Node empties the queue of one before it returns to the event
// loop, so busy logs could keep it there. While one is being emptied, new calls therefore go to the
// other.
//
// Teardown (docs/explanation/native.md): Node destroys ThreadSafeFunctions while an environment
// goes down, and a call into a destroyed one hangs. So a listener adds its cleanup hook after Join,
// hooks run last in first out, and the hook calls Abandon before Node gets there.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>

#include "base/status.h"
#include "binding/node_addon_api.h"

namespace clustor {

// Everything but Wake runs on the JavaScript thread.
class LoopWaker final : public std::enable_shared_from_this<LoopWaker> {
 public:
  class Listener {
   public:
    virtual void OnWake() = 0;

   protected:
    ~Listener() = default;
  };

  // Never reused, so a call that is still queued cannot reach a later listener.
  using ListenerId = uintptr_t;

  // The waker that the environment's listeners use, or a new one. The caller must Join it at once.
  static StatusOr<std::shared_ptr<LoopWaker>> Of(napi_env env);

  LoopWaker(const LoopWaker&) = delete;
  LoopWaker& operator=(const LoopWaker&) = delete;

  ListenerId Join(Listener* listener);
  // The last listener to leave releases the ThreadSafeFunctions.
  void Leave(ListenerId id);
  // As Leave, for a cleanup hook: the ThreadSafeFunctions go down with the environment.
  void Abandon(ListenerId id);

  // Queues one call of OnWake. Fails only while the environment goes down. Any thread.
  // REQUIRES: the listener does not leave before this returns.
  bool Wake(ListenerId id);

  // The process stays alive until each Hold has had its Unhold.
  void Hold();
  void Unhold();

 private:
  struct Lane {
    LoopWaker* waker = nullptr;
    napi_threadsafe_function function = nullptr;
  };

  explicit LoopWaker(napi_env env) : env_(env) {}
  Status OpenLane(Lane* lane);
  void ReleaseLanes();
  static void CallJs(napi_env env, napi_value callback, void* context, void* data);

  const napi_env env_;
  // Constant while there is a listener.
  std::array<Lane, 2> lanes_;
  std::atomic<size_t> open_lane_ = 0;
  std::map<ListenerId, Listener*> listeners_;
  ListenerId last_id_ = 0;
  size_t hold_count_ = 0;
};

}  // namespace clustor
