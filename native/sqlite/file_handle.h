// Gives a sqlite3_file the state and the methods of one of our files.
#pragma once

#include "sqlite/library.h"

namespace clustor {

// The most that our files store in a sqlite3_file.
inline constexpr int kVfsFileBytes = 2 * sizeof(void*);

// What SQLite allocates for a file.
template <typename State>
struct FileHandle : sqlite3_file {
  State* state;
};
static_assert(sizeof(FileHandle<void>) <= kVfsFileBytes);

template <typename State>
State& StateOf(sqlite3_file* file) {
  return *static_cast<FileHandle<State>*>(file)->state;
}

template <typename State>
int OpenWithState(sqlite3_file* file, const sqlite3_io_methods* methods, State* state) {
  file->pMethods = methods;
  static_cast<FileHandle<State>*>(file)->state = state;
  return SQLITE_OK;
}

template <typename State>
int DeleteState(sqlite3_file* file) {
  delete &StateOf<State>(file);
  return SQLITE_OK;
}

// Version 1 has neither shared memory nor mapping, so every page is read through the store.
constexpr sqlite3_io_methods CommonMethods() {
  sqlite3_io_methods methods{};
  methods.iVersion = 1;
  methods.xSync = [](sqlite3_file*, int) { return SQLITE_OK; };
  methods.xLock = methods.xUnlock = methods.xSync;
  methods.xCheckReservedLock = [](sqlite3_file*, int* is_reserved) { return *is_reserved = 0; };
  methods.xFileControl = [](sqlite3_file*, int, void*) { return SQLITE_NOTFOUND; };
  methods.xSectorSize = [](sqlite3_file*) { return 512; };
  methods.xDeviceCharacteristics = [](sqlite3_file*) { return SQLITE_IOCAP_POWERSAFE_OVERWRITE; };
  return methods;
}

}  // namespace clustor
