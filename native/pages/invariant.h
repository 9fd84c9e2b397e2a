// INVARIANT: asserts a rule of docs/reference/invariants.md, in every build. The calling function
// returns kInternal, so that the replica stops and the process goes on.
#pragma once

#include "base/status.h"

#define INVARIANT(id, condition)                                                \
  do {                                                                          \
    if (!(condition)) {                                                         \
      return ::clustor::Status(::clustor::StatusCode::kInternal,                \
                               "invariant " #id " does not hold: " #condition); \
    }                                                                           \
  } while (false)
