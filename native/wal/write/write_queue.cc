#include "wal/write/write_queue.h"

#include <utility>

namespace clustor {

uint64_t WriteQueue::Push(Write write, uint64_t now_ns) {
  const MutexLock lock(&mutex_);
  if (closed_) return 0;
  writes_.push_back({std::move(write), ++last_sequence_, now_ns});
  bytes_ += writes_.back().frame_bytes();
  return last_sequence_;
}

std::vector<QueuedWrite> WriteQueue::TakeGroup(const GroupLimits& limits) {
  const MutexLock lock(&mutex_);
  std::vector<QueuedWrite> group;
  uint64_t bytes = 0;
  while (!writes_.empty() && group.size() < limits.writes_max) {
    QueuedWrite& next = writes_.front();
    const uint64_t next_bytes = next.frame_bytes();
    const bool first = group.empty();
    if (!first && (next.write.truncate_from || bytes + next_bytes > limits.bytes_max)) break;
    if (!first && (next.write.reset_to || group.front().write.reset_to)) break;
    bytes += next_bytes;
    if (first) first_taken_sequence_ = next.sequence;
    taken_frames_.push_back(next.frames());
    group.push_back(std::move(next));
    writes_.pop_front();
  }
  bytes_ -= bytes;
  return group;
}

std::vector<QueuedWrite> WriteQueue::TakeAll() {
  const MutexLock lock(&mutex_);
  std::vector<QueuedWrite> all(std::make_move_iterator(writes_.begin()),
                               std::make_move_iterator(writes_.end()));
  writes_.clear();
  // Some of these may have been taken and put back.
  taken_frames_.clear();
  bytes_ = 0;
  return all;
}

void WriteQueue::PutBack(std::vector<QueuedWrite>* group, size_t from) {
  const MutexLock lock(&mutex_);
  for (size_t i = group->size(); i > from; --i) {
    bytes_ += (*group)[i - 1].frame_bytes();
    writes_.push_front(std::move((*group)[i - 1]));
  }
  group->resize(from);
}

void WriteQueue::ReleaseTaken() {
  const MutexLock lock(&mutex_);
  taken_frames_.clear();
}

void WriteQueue::WithFrames(uint64_t sequence,
                            const std::function<void(std::span<const std::byte>)>& use) const {
  const MutexLock lock(&mutex_);
  if (sequence > last_sequence_) return;
  if (!writes_.empty() && sequence >= writes_.front().sequence) {
    use(writes_[static_cast<size_t>(sequence - writes_.front().sequence)].frames());
  } else if (sequence >= first_taken_sequence_ &&
             sequence - first_taken_sequence_ < taken_frames_.size()) {
    use(taken_frames_[static_cast<size_t>(sequence - first_taken_sequence_)]);
  }
}

void WriteQueue::Close() {
  const MutexLock lock(&mutex_);
  closed_ = true;
}

bool WriteQueue::IsEmpty() const {
  const MutexLock lock(&mutex_);
  return writes_.empty();
}

void WriteQueue::Depth(uint64_t* writes, uint64_t* bytes) const {
  const MutexLock lock(&mutex_);
  *writes = writes_.size();
  *bytes = bytes_;
}

}  // namespace clustor
