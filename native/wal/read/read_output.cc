#include "wal/read/read_output.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "wal/format/frame.h"

namespace clustor {

std::span<std::byte> ReadOutput::room() const {
  const auto end = static_cast<size_t>(std::min<uint64_t>(memory_.size(), bytes_max_));
  return memory_.subspan(bytes_, end - std::min(end, bytes_));
}

Status ReadOutput::Add(const FrameView& frame) {
  const size_t end = bytes_ + frame.bytes.size();
  // By doubling, so that reading many small entries copies each byte about twice.
  if (end > memory_.size()) RETURN_IF_ERROR(Grow(std::max(end, 2 * memory_.size())));
  std::byte* const place = memory_.data() + bytes_;
  if (frame.bytes.data() != place) std::memcpy(place, frame.bytes.data(), frame.bytes.size());
  FrameRange& range = read_.range;
  if (empty()) range.first_index = frame.index();
  range.last_index = frame.index();
  range.byte_lengths.push_back(static_cast<uint32_t>(frame.bytes.size()));
  AppendRun(&range.runs, frame.term(), frame.kind(), 1);
  bytes_ = end;
  return Status::Ok();
}

Status ReadOutput::Grow(size_t bytes) {
  const bool is_borrowed = read_.bytes.data() == nullptr;
  if (!read_.bytes.Grow(bytes)) return OutOfMemory(bytes);
  if (is_borrowed && !empty()) std::memcpy(read_.bytes.data(), memory_.data(), bytes_);
  memory_ = read_.bytes.mutable_span();
  return Status::Ok();
}

FrameRead ReadOutput::Take() {
  if (read_.bytes.data() != nullptr) read_.bytes.Shrink(bytes_);
  read_.frames = memory_.first(bytes_);
  return std::move(read_);
}

}  // namespace clustor
