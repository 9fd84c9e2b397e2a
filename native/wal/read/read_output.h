// ReadOutput: collects the frames that one read returns.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>

#include "base/status.h"
#include "wal/format/frame_reader.h"
#include "wal/types.h"

namespace clustor {

class ReadOutput {
 public:
  // The frames go to `memory` as long as they fit, and then all move to memory of the result.
  ReadOutput(uint64_t bytes_max, std::span<std::byte> memory)
      : bytes_max_(bytes_max), memory_(memory) {}

  bool empty() const { return bytes_ == 0; }
  // The first frame always has room.
  bool HasRoomFor(size_t frame_bytes) const {
    return empty() || bytes_ + frame_bytes <= bytes_max_;
  }
  // The memory behind the frames so far, as far as further frames may use it.
  std::span<std::byte> room() const;
  // Copies the frame of the next entry, unless it is at the start of room(). Errors: kOutOfMemory.
  Status Add(const FrameView& frame);
  FrameRead Take();

 private:
  Status Grow(size_t bytes);

  const uint64_t bytes_max_;
  std::span<std::byte> memory_;  // Of which bytes_ are taken.
  size_t bytes_ = 0;
  FrameRead read_;
};

}  // namespace clustor
