#include "sqlite/mount/foreign_mount.h"

#include <cstring>
#include <map>

#include "os/mutex.h"
#include "sqlite/file_handle.h"
#include "sqlite/mount/driver_call.h"

namespace clustor {
namespace {

struct ForeignMounts {
  Mutex mutex;
  std::map<std::string, std::string, std::less<>> messages GUARDED_BY(mutex);
};

ForeignMounts& TheForeignMounts() {
  static ForeignMounts& mounts = *new ForeignMounts;
  return mounts;
}

// Opening succeeds, as it does on the placeholder: a driver's constructor is not wrapped, and could
// not show the message.
constexpr sqlite3_io_methods kForeignMethods = [] {
  sqlite3_io_methods methods = CommonMethods();
  methods.xClose = DeleteState<std::string>;
  methods.xRead = [](sqlite3_file*, void* to, int count, sqlite3_int64) {
    std::memset(to, 0, static_cast<size_t>(count));
    return SQLITE_IOERR_SHORT_READ;
  };
  methods.xWrite = [](sqlite3_file*, const void*, int, sqlite3_int64) { return SQLITE_NOTADB; };
  methods.xTruncate = [](sqlite3_file*, sqlite3_int64) { return SQLITE_NOTADB; };
  methods.xLock = [](sqlite3_file* file, int) {
    DriverCall::Current().Fail(SQLITE_NOTADB, StateOf<std::string>(file).c_str());
    return SQLITE_NOTADB;
  };
  // With `nolock` or `immutable`, SQLite begins here.
  methods.xFileSize = [](sqlite3_file* file, sqlite3_int64* bytes) {
    *bytes = 0;
    return file->pMethods->xLock(file, SQLITE_LOCK_SHARED);
  };
  return methods;
}();

}  // namespace

void AddForeignMount(const std::string& path, const std::string& message) {
  ForeignMounts& mounts = TheForeignMounts();
  const MutexLock lock(&mounts.mutex);
  mounts.messages[path] = message;
}

bool OpenForeignMount(sqlite3_file* file, const char* path) {
  ForeignMounts& mounts = TheForeignMounts();
  const MutexLock lock(&mounts.mutex);
  const auto found = mounts.messages.find(path);
  if (found == mounts.messages.end()) return false;
  OpenWithState(file, &kForeignMethods, new std::string(found->second));
  return true;
}

}  // namespace clustor
