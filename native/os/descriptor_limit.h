// How many files the process may have open.
#pragma once

#if !defined(_WIN32)
#include <sys/resource.h>
#endif

#include <cstdint>

namespace clustor {

// UINT64_MAX if the system has no such limit, or does not tell.
inline uint64_t DescriptorLimit() {
#if !defined(_WIN32)
  rlimit limit{};
  if (getrlimit(RLIMIT_NOFILE, &limit) == 0) return limit.rlim_cur;
#endif
  return UINT64_MAX;
}

}  // namespace clustor
