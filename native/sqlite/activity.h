// What a connection has done, and what it has left open. The text of a statement does not tell:
// a function or a virtual table may run further statements, and need not finish them.
#pragma once

#include <cstdint>

#include "sqlite/library.h"

namespace clustor {

// The same bits are `activities` in src/native/sqlite.ts.
enum Activity : uint32_t {
  // These are events since the last TakeActivity. The first two need a paged file.
  kWrote = 1,
  kChangedSchemaCookie = 2,
  // See WatchWriteAttempts.
  kTriedToWrite = 4,
  kWasInterrupted = 8,
  // These are states: no BEGIN is open, but an unfinished statement holds a lock.
  kLeftReading = 16,
  kLeftWriting = 32,
};

// REQUIRES for all: the connection is open, and this is the thread of its driver.
uint32_t TakeActivity(DriverConnection* connection);

// Makes a read-only connection note each statement that would write. A function may hide the error.
void WatchWriteAttempts(DriverConnection* connection);

// Subscribes to the events that WatchWriteAttempts and a result limit need. They share one
// callback.
void UpdateTrace(DriverConnection* connection);

// Releases the connection's view of its store, and fails all its later reads and writes. SQLite
// keeps a closed connection and its lock for as long as an extension holds one of its statements.
void RevokeAccess(DriverConnection* connection);

}  // namespace clustor
