#include "binding/completion_queue.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "binding/js_error.h"

namespace clustor {

Status CompletionQueue::Open(Napi::Env env, Napi::Function complete) {
  StatusOr<std::shared_ptr<LoopWaker>> waker = LoopWaker::Of(env);
  if (!waker.ok()) return waker.status();
  id_ = waker.value()->Join(this);
  complete_ = Napi::Persistent(complete);
  const MutexLock lock(&mutex_);
  waker_ = std::move(waker.value());
  return Status::Ok();
}

void CompletionQueue::OnComplete(Completion completion) {
  const MutexLock lock(&mutex_);
  if (!completions_.empty() && completions_.back().status.ok() && completion.status.ok()) {
    completions_.back() = std::move(completion);
  } else {
    completions_.push_back(std::move(completion));
  }
  if (call_queued_ || held_back_ || waker_ == nullptr) return;
  // Fails only while the environment goes down, and then nobody listens.
  call_queued_ = waker_->Wake(id_);
}

void CompletionQueue::Submitted(uint64_t sequence) {
  submitted_sequence_ = sequence;
  KeepAlive(true);
}

void CompletionQueue::HoldBack() {
  const MutexLock lock(&mutex_);
  held_back_ = true;
}

void CompletionQueue::Finish() {
  Deliver();
  KeepAlive(false);
  if (const std::shared_ptr<LoopWaker> waker = TakeWaker()) waker->Leave(id_);
  complete_.Reset();
}

void CompletionQueue::Stop() {
  if (const std::shared_ptr<LoopWaker> waker = TakeWaker()) waker->Abandon(id_);
  complete_.Reset();
}

std::shared_ptr<LoopWaker> CompletionQueue::TakeWaker() {
  const MutexLock lock(&mutex_);
  return std::exchange(waker_, nullptr);
}

void CompletionQueue::Deliver() {
  {
    const MutexLock lock(&mutex_);
    call_queued_ = false;
    held_back_ = false;
    std::move(completions_.begin(), completions_.end(), std::back_inserter(delivering_));
    completions_.clear();
  }
  while (!delivering_.empty()) {
    const Completion completion = std::move(delivering_.front());
    delivering_.pop_front();
    DeliverOne(completion);
  }
  if (delivered_sequence_ == submitted_sequence_) KeepAlive(false);
}

void CompletionQueue::DeliverOne(const Completion& completion) {
  delivered_sequence_ = completion.through_sequence;
  shortages_heard_ = completion.shortages;
  if (complete_.IsEmpty()) return;
  const Napi::Env env = complete_.Env();
  const auto through = static_cast<double>(completion.through_sequence);
  const auto durable = static_cast<double>(completion.durable_index);
  const napi_value error =
      completion.status.ok() ? env.Undefined() : ToJsError(env, completion.status);
  // The function on the other side catches everything (src/wal/log-driver.ts).
  complete_.Call({Napi::Number::New(env, through), Napi::Number::New(env, durable), error});
}

void CompletionQueue::KeepAlive(bool wanted) {
  if (wanted == keeps_alive_) return;
  const MutexLock lock(&mutex_);
  if (waker_ == nullptr) return;
  keeps_alive_ = wanted;
  if (wanted) {
    waker_->Hold();
  } else {
    waker_->Unhold();
  }
}

}  // namespace clustor
