#include "binding/read_buffer.h"

#include <cstring>

#include "binding/convert.h"

namespace clustor {

namespace {

constexpr uint64_t kReadBufferBytesMin = 16 << 10;
// The size is only an estimate, which must not claim much memory for a range that does not exist.
constexpr uint64_t kReadBufferBytesMax = 16 << 20;

}  // namespace

ReadBuffer::ReadBuffer(Napi::Env env, uint64_t expected_bytes, const Napi::Value& allocate) {
  if (expected_bytes < kReadBufferBytesMin || expected_bytes > kReadBufferBytesMax) return;
  auto bytes = static_cast<size_t>(expected_bytes);
  void* data = nullptr;
  napi_value buffer = nullptr;
  if (allocate.IsFunction()) {
    const napi_value count = Napi::Number::New(env, static_cast<double>(bytes));
    if (napi_call_function(env, env.Undefined(), allocate, 1, &count, &buffer) != napi_ok) {
      // Without a buffer, the read allocates for itself and reports its own failure.
      napi_get_and_clear_last_exception(env, &buffer);
      return;
    }
    if (napi_get_buffer_info(env, buffer, &data, &bytes) != napi_ok) return;
  } else if (napi_create_buffer(env, bytes, &data, &buffer) != napi_ok) {
    return;
  }
  buffer_ = Napi::Persistent(Napi::Object(env, buffer));
  if (!buffer_.IsEmpty()) memory_ = {static_cast<std::byte*>(data), bytes};
}

Napi::Value ReadBuffer::ToResult(Napi::Env env, const FrameRead& read) const {
  Napi::Object object = FromFrameRange(env, read.range);
  object.Set("bytes", BufferOf(env, read.frames));
  object.Set("frameBytes", static_cast<double>(read.frames.size()));
  return object;
}

Napi::Value ReadBuffer::BufferOf(Napi::Env env, std::span<const std::byte> frames) const {
  // Whoever keeps a payload keeps its buffer, so one that is mostly empty is not handed out.
  const bool is_filled = frames.data() == memory_.data() && 2 * frames.size() >= memory_.size();
  if (!is_filled) return FromBytes(env, frames);
  // The rest is uninitialized, and visible through the payloads' `buffer`.
  std::memset(memory_.data() + frames.size(), 0, memory_.size() - frames.size());
  return buffer_.Value();
}

}  // namespace clustor
