// CompletionQueue: carries the outcomes of a log's writes from the thread that commits to
// JavaScript. At most one wake-up is queued at any time, however many groups complete meanwhile,
// and neighbouring successes travel as one.
//
// The owner adds its cleanup hook after Open, and the hook calls Stop (loop_waker.h).
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <vector>

#include "base/status.h"
#include "binding/loop_waker.h"
#include "binding/node_addon_api.h"
#include "os/mutex.h"
#include "wal/log.h"

namespace clustor {

class CompletionQueue final : public CompletionSink, private LoopWaker::Listener {
 public:
  CompletionQueue() = default;
  // REQUIRES: Stop or Finish was called, or Open failed.
  ~CompletionQueue() override = default;
  CompletionQueue(const CompletionQueue&) = delete;
  CompletionQueue& operator=(const CompletionQueue&) = delete;

  // `complete(throughSequence, durableIndex, error?)` is called for every range of writes.
  // JavaScript thread.
  Status Open(Napi::Env env, Napi::Function complete);

  // Any thread, while the log is open.
  void OnComplete(Completion completion) override;

  // Tells that writes up to `sequence` were submitted: until they complete, the process stays
  // alive. JavaScript thread.
  void Submitted(uint64_t sequence);

  // Completion::shortages of what JavaScript was told last. JavaScript thread.
  uint64_t shortages_heard() const { return shortages_heard_; }

  // What completes from now on waits for Deliver instead of waking the event loop. JavaScript
  // thread.
  void HoldBack();

  // Delivers what has completed, from within a call of JavaScript. JavaScript thread.
  void Deliver();

  // Delivers what is left and leaves the waker. The log was closed before. JavaScript thread.
  void Finish();

  // Nothing is delivered after this returns. For the cleanup hook; JavaScript thread.
  void Stop();

 private:
  void OnWake() override { Deliver(); }
  // Null if it was taken before.
  std::shared_ptr<LoopWaker> TakeWaker();
  void DeliverOne(const Completion& completion);
  void KeepAlive(bool wanted);

  // JavaScript thread only.
  Napi::FunctionReference complete_;
  uint64_t submitted_sequence_ = 0;
  uint64_t delivered_sequence_ = 0;
  uint64_t shortages_heard_ = 0;
  bool keeps_alive_ = false;
  // Taken over and not told yet. What is told may ask for Deliver again: the order stays.
  std::deque<Completion> delivering_;

  // Held while the waker is called, so that Stop waits for that call.
  Mutex mutex_;
  std::shared_ptr<LoopWaker> waker_ GUARDED_BY(mutex_);
  // Constant after Open.
  LoopWaker::ListenerId id_ = 0;
  bool call_queued_ GUARDED_BY(mutex_) = false;
  bool held_back_ GUARDED_BY(mutex_) = false;
  std::vector<Completion> completions_ GUARDED_BY(mutex_);
};

}  // namespace clustor
