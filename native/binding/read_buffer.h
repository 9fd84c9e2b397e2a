// ReadBuffer: a JavaScript buffer that a read fills on its own thread, which saves the event loop a
// copy. That is safe because no JavaScript uses the buffer before the read has ended.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>

#include "binding/node_addon_api.h"
#include "wal/types.h"

namespace clustor {

// Created and destroyed on the JavaScript thread.
class ReadBuffer {
 public:
  // Allocates nothing if so few bytes are expected that a copy is cheaper. If `allocate` is a
  // function, it is asked for the buffer.
  ReadBuffer(Napi::Env env, uint64_t expected_bytes, const Napi::Value& allocate);

  // For Log::Read. Valid while this object lives.
  std::span<std::byte> memory() const { return memory_; }
  // The NativeFrameRead of src/native/addon.ts.
  Napi::Value ToResult(Napi::Env env, const FrameRead& read) const;

 private:
  Napi::Value BufferOf(Napi::Env env, std::span<const std::byte> frames) const;

  Napi::ObjectReference buffer_;
  std::span<std::byte> memory_;
};

}  // namespace clustor
