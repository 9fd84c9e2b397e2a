#include "sqlite/page_vfs.h"

#include <algorithm>

#include "sqlite/mount/foreign_mount.h"
#include "sqlite/mount/mounted_file.h"
#include "sqlite/vfs_files.h"

namespace clustor {
namespace {

// SQLite counts from noon on 24 November 4714 BC.
constexpr int64_t kUnixEpochMs = 210'866'760'000'000;

thread_local int64_t stopped_clock_ms = 0;

SqliteLibrary& LibraryOf(sqlite3_vfs* vfs) { return *reinterpret_cast<SqliteLibrary*>(vfs); }

// Calls the same method of the driver's VFS.
template <auto method, typename Result, typename... Arguments>
Result Forward(sqlite3_vfs* vfs, Arguments... arguments) {
  sqlite3_vfs* const system = LibraryOf(vfs).system_vfs;
  return (system->*method)(system, arguments...);
}

int Open(sqlite3_vfs* vfs, const char* name, sqlite3_file* file, int flags, int* granted_flags) {
  const SqliteLibrary& library = LibraryOf(vfs);
  if (granted_flags != nullptr) *granted_flags = flags;
  const ConnectionScope* const scope = ConnectionScope::Current();
  if (name == nullptr) {
    if (TemporaryFileEncryption::IsRequired())
      return OpenSecretFile(library.system_vfs, file, flags);
  } else if ((flags & SQLITE_OPEN_MAIN_JOURNAL) != 0) {
    sqlite3_file* const database = library.api->database_file_object(name);
    if (IsPagedFile(database)) return OpenJournalFile(file, database);
    if (IsMountedFile(database)) return OpenMountedJournal(file, database);
  } else if (const std::shared_ptr<Mount> mount = Mount::Find(name)) {
    return OpenMountedFile(library, file, mount, name, flags);
  } else if (OpenForeignMount(file, name)) {
    return SQLITE_OK;
  } else if (scope != nullptr) {
    if (const auto store = scope->StoreFor(name))
      return OpenPagedFile(library.api, file, store, name);
  }
  return library.system_vfs->xOpen(library.system_vfs, name, file, flags, granted_flags);
}

// The journal on disk belongs to the checkpoints.
int Access(sqlite3_vfs* vfs, const char* name, int flags, int* exists) {
  if (!IsHiddenName(name)) return Forward<&sqlite3_vfs::xAccess, int>(vfs, name, flags, exists);
  *exists = 0;
  return SQLITE_OK;
}

int Delete(sqlite3_vfs* vfs, const char* name, int syncs) {
  return IsHiddenName(name) ? SQLITE_OK : Forward<&sqlite3_vfs::xDelete, int>(vfs, name, syncs);
}

int CurrentTime(sqlite3_vfs* vfs, sqlite3_int64* now_ms) {
  if (stopped_clock_ms == 0) return Forward<&sqlite3_vfs::xCurrentTimeInt64, int>(vfs, now_ms);
  *now_ms = kUnixEpochMs + stopped_clock_ms;
  return SQLITE_OK;
}

}  // namespace

void InitializeVfs(SqliteLibrary* library) {
  const sqlite3_vfs& system = *library->system_vfs;
  sqlite3_vfs& vfs = library->vfs;
  vfs = {};
  vfs.iVersion = std::min(system.iVersion, 2);
  vfs.szOsFile = std::max(system.szOsFile, kVfsFileBytes);
  vfs.mxPathname = system.mxPathname;
  vfs.zName = library->vfs_name;
  vfs.xOpen = Open;
  vfs.xDelete = Delete;
  vfs.xAccess = Access;
  vfs.xFullPathname = Forward<&sqlite3_vfs::xFullPathname>;
  vfs.xDlOpen = Forward<&sqlite3_vfs::xDlOpen>;
  vfs.xDlError = Forward<&sqlite3_vfs::xDlError>;
  vfs.xDlSym = Forward<&sqlite3_vfs::xDlSym>;
  vfs.xDlClose = Forward<&sqlite3_vfs::xDlClose>;
  vfs.xRandomness = Forward<&sqlite3_vfs::xRandomness>;
  vfs.xSleep = Forward<&sqlite3_vfs::xSleep>;
  vfs.xCurrentTime = Forward<&sqlite3_vfs::xCurrentTime>;
  vfs.xGetLastError = Forward<&sqlite3_vfs::xGetLastError>;
  vfs.xCurrentTimeInt64 = CurrentTime;
}

sqlite3_file* PagedFileOf(SqliteApi api, sqlite3* database) {
  sqlite3_file* file = nullptr;
  api->file_control(database, nullptr, SQLITE_FCNTL_FILE_POINTER, &file);
  return IsPagedFile(file) ? file : nullptr;
}

bool IsPaged(SqliteApi api, sqlite3* database) { return PagedFileOf(api, database) != nullptr; }

bool ReadAhead(SqliteApi api, sqlite3* database) {
  sqlite3_file* const file = PagedFileOf(api, database);
  return file != nullptr && SetViewKind(file, PageStore::View::Kind::kAhead);
}

void SetSqlClock(int64_t now_ms) { stopped_clock_ms = now_ms; }

}  // namespace clustor
