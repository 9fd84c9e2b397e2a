// Memory at a chosen alignment. The C library of Windows has no aligned_alloc, and its free cannot
// release such memory.
#pragma once

#include <cstddef>
#include <cstdlib>

#if defined(_WIN32)
#include <malloc.h>
#endif

namespace clustor {

// Null when there is no memory. REQUIRES: bytes is a multiple of alignment, a power of two.
inline std::byte* AllocateAligned(size_t alignment, size_t bytes) {
#if defined(_WIN32)
  return static_cast<std::byte*>(_aligned_malloc(bytes, alignment));
#else
  return static_cast<std::byte*>(std::aligned_alloc(alignment, bytes));
#endif
}

inline void FreeAligned(std::byte* pointer) {
#if defined(_WIN32)
  _aligned_free(pointer);
#else
  std::free(pointer);
#endif
}

}  // namespace clustor
