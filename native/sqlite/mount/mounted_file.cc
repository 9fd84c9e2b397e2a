#include "sqlite/mount/mounted_file.h"

#include <optional>
#include <utility>

#include "sqlite/mount/driver_call.h"
#include "sqlite/mount/engine_tables.h"
#include "sqlite/mount/mounted_pages.h"
#include "sqlite/mount/statement_log.h"
#include "sqlite/vfs_files.h"

namespace clustor {
namespace {

// The first version with sqlite3_db_name.
constexpr int kSchemaNameVersion = 3039000;

struct MountedFile {
  ~MountedFile() {
    DriverCall::Current().NoteClosed(database);
    StatementLog::Instance().Close(connection);
  }

  const SqliteLibrary& library;
  const SqliteApi api;
  const bool is_read_only;
  // Its number in the StatementLog.
  const uint32_t connection;
  const HiddenSideFiles side_files;
  MountedPages pages;
  // Null if the file is attached to another database.
  sqlite3* database = nullptr;
  bool has_compiled = false;
  // Present from the first read of encrypted pages. The connection keeps their rows even while the
  // node has no file open.
  std::optional<TemporaryFileEncryption> encryption = std::nullopt;
};

MountedPages& PagesOf(sqlite3_file* file) { return StateOf<MountedFile>(file).pages; }

sqlite3_stmt* RunningStatementOf(const MountedFile& file) {
  sqlite3_stmt* running = file.api->next_stmt(file.database, nullptr);
  while (running != nullptr && file.api->stmt_busy(running) == 0) {
    running = file.api->next_stmt(file.database, running);
  }
  return running;
}

// Whether the connection can change nothing but the mount.
bool HasOnlyMount(const MountedFile& file) {
  const SqliteApi api = file.api;
  if (api->libversion_number() < kSchemaNameVersion) return false;
  return !api->db_filename(file.database, "temp") && !api->db_name(file.database, 2);
}

// Whether the statement is a transaction of its own, and can change nothing but the mount.
bool IsSelfContained(const MountedFile& file, sqlite3_stmt* statement) {
  const SqliteApi api = file.api;
  if (api->get_autocommit(file.database) == 0 || !HasOnlyMount(file)) return false;
  // BEGIN IMMEDIATE takes its lock before it leaves autocommit mode.
  const char* const sql = api->sql(statement);
  return sql != nullptr && api->strlike("%BEGIN%", sql, 0) != 0;
}

// Taking the write lock before the first read avoids conflicts. This is only a prediction: a wrong
// one costs a needless lock, or gives SQLITE_BUSY_SNAPSHOT.
MountStep FirstStepOf(const MountedFile& file) {
  const SqliteApi api = file.api;
  if (file.is_read_only) return MountStep::kRead;
  sqlite3_stmt* const running = RunningStatementOf(file);
  if (running == nullptr) return MountStep::kRead;
  if (api->stmt_readonly(running) == 0) {
    return IsSelfContained(file, running) ? MountStep::kLockForStatement : MountStep::kLock;
  }
  return api->get_autocommit(file.database) == 0 ? MountStep::kLockIfFree : MountStep::kRead;
}

// If Node.js links SQLite as a shared library, `sqlite3` and `node:sqlite` have the same one. So
// only the call shows which driver has made it.
bool IsUnwrapped(const MountedFile& file) {
  return file.library.has_other_driver && file.pages.serves_other_drivers() &&
         !DriverCall::Current().is_running();
}

int BeginUnwrappedRead(MountedFile& file) {
  sqlite3_stmt* const running = RunningStatementOf(file);
  const bool expects_write = !file.is_read_only && running != nullptr &&
                             file.api->stmt_readonly(running) == 0 && HasOnlyMount(file);
  return file.pages.BeginUnwrappedRead(expects_write, file.api->get_autocommit(file.database) == 0);
}

int BeginMountedWrite(MountedFile& file) {
  // Only a backup writes without a statement. It would replace the engine's tables.
  if (IsUnwrapped(file) && !file.pages.has_lock() && RunningStatementOf(file) == nullptr) {
    return file.pages.Refuse(SQLITE_READONLY,
                             "a backup() into a mount was refused; use clustor sql import instead");
  }
  return file.pages.BeginWrite();
}

int TakeMountedLock(MountedFile& file, int level) {
  if (file.database == nullptr) {
    return file.pages.Refuse(
        SQLITE_CANTOPEN,
        "a mounted database cannot be attached; open it, and attach the other file");
  }
  if (level != SQLITE_LOCK_SHARED) return BeginMountedWrite(file);
  const int result =
      IsUnwrapped(file) ? BeginUnwrappedRead(file) : file.pages.BeginRead(FirstStepOf(file));
  if (result != SQLITE_OK) return result;
  const bool is_encrypted = file.pages.store()->secrecy() == Secrecy::kEncrypted;
  if (is_encrypted && !file.encryption) file.encryption.emplace();
  return SQLITE_OK;
}

int LockMounted(sqlite3_file* handle, int level) {
  MountedFile& file = StateOf<MountedFile>(handle);
  CallTimer& timer = DriverCall::Current().timer();
  timer.NoteConnection(file.connection);
  const int result = TakeMountedLock(file, level);
  timer.NoteLock(file.connection, file.pages.has_lock());
  return result;
}

// SQLite calls this whenever it compiles, which tells the running call its connection.
// A SQLite that cannot tell is older than that setting, and accepts them.
bool AcceptsQuotedText(const MountedFile& file) {
  int is_accepted = 1;
  file.api->db_config(file.database, SQLITE_DBCONFIG_DQS_DML, -1, &is_accepted);
  return is_accepted != 0;
}

int AuthorizeMounted(void* file, int action, const char* first, const char* second,
                     const char* schema, const char* trigger) {
  MountedFile& mounted = *static_cast<MountedFile*>(file);
  DriverCall::Current().timer().NoteConnection(mounted.connection);
  // A driver configures its connection after the open, and before the first statement.
  if (!std::exchange(mounted.has_compiled, true) && AcceptsQuotedText(mounted)) {
    StatementLog::Instance().NoteQuotedText();
  }
  return ProtectEngineTables(nullptr, action, first, second, schema, trigger);
}

int UnlockMounted(sqlite3_file* handle, int level) {
  MountedFile& file = StateOf<MountedFile>(handle);
  if (file.pages.EndWrite()) DriverCall::Current().NoteRollback(file.api, file.database);
  if (level == SQLITE_LOCK_NONE) file.pages.EndRead();
  return SQLITE_OK;
}

// `words` is the result, the name and the argument. SQLITE_OK makes SQLite skip the pragma.
int InterceptMountedPragma(MountedFile* file, char** words) {
  const SqliteApi api = file->api;
  const auto is = [&](const char* name) { return api->stricmp(words[1], name) == 0; };
  if (words[2] == nullptr) return SQLITE_NOTFOUND;
  if (is("key") || is("hexkey") || is("textkey") || is("rekey") || is("hexrekey") || is("cipher")) {
    words[0] = api->mprintf("a driver cannot encrypt a mounted database; give its node a keysFile");
    return SQLITE_ERROR;
  }
  if (is("writable_schema")) file->pages.DistrustCookie();
  // Other nodes write between the transactions, and a failed commit needs a rollback. SQLite takes
  // any prefix of a journal mode, and declines WAL by itself.
  const bool is_ignored = is("page_size") ||
                          (is("locking_mode") && api->stricmp(words[2], "exclusive") == 0) ||
                          (is("journal_mode") && api->strnicmp(words[2], "off", 1) == 0);
  return is_ignored ? SQLITE_OK : SQLITE_NOTFOUND;
}

int ControlMounted(sqlite3_file* file, int operation, void* argument) {
  switch (operation) {
    // The second phase would be too late: with several files, SQLite ignores its errors.
    case SQLITE_FCNTL_SYNC:
      return PagesOf(file).Commit();
    case SQLITE_FCNTL_COMMIT_PHASETWO:
      return PagesOf(file).ConfirmCommit();
    case SQLITE_FCNTL_PRAGMA:
      return InterceptMountedPragma(&StateOf<MountedFile>(file), static_cast<char**>(argument));
    default:
      return SQLITE_NOTFOUND;
  }
}

constexpr sqlite3_io_methods kMountedMethods = [] {
  sqlite3_io_methods methods = CommonMethods();
  methods.xClose = DeleteState<MountedFile>;
  methods.xRead = [](sqlite3_file* file, void* to, int count, sqlite3_int64 offset) {
    const Page into(static_cast<std::byte*>(to), static_cast<size_t>(count));
    return PagesOf(file).ReadAt(static_cast<uint64_t>(offset), into);
  };
  methods.xWrite = [](sqlite3_file* file, const void* from, int count, sqlite3_int64 offset) {
    const ConstPage page(static_cast<const std::byte*>(from), static_cast<size_t>(count));
    return PagesOf(file).WriteAt(static_cast<uint64_t>(offset), page);
  };
  methods.xTruncate = [](sqlite3_file* file, sqlite3_int64 bytes) {
    PagesOf(file).Truncate(static_cast<uint64_t>(bytes));
    return SQLITE_OK;
  };
  methods.xFileSize = [](sqlite3_file* file, sqlite3_int64* bytes) {
    *bytes = static_cast<sqlite3_int64>(PagesOf(file).Bytes());
    return SQLITE_OK;
  };
  methods.xLock = LockMounted;
  methods.xUnlock = UnlockMounted;
  methods.xFileControl = ControlMounted;
  return methods;
}();

}  // namespace

int OpenMountedFile(const SqliteLibrary& library, sqlite3_file* file, std::shared_ptr<Mount> mount,
                    const char* name, int flags) {
  const SqliteApi api = library.api;
  file->pMethods = nullptr;
  // A mount needs to see each lock, and to know the one connection that takes it.
  if ((flags & SQLITE_OPEN_SHAREDCACHE) != 0 || api->uri_boolean(name, "nolock", 0) != 0 ||
      api->uri_boolean(name, "immutable", 0) != 0) {
    return MountedPages(mount).Refuse(
        SQLITE_CANTOPEN,
        "a mounted database cannot be opened with cache=shared, nolock or immutable");
  }
  const bool is_read_only = (flags & SQLITE_OPEN_READONLY) != 0;
  return OpenWithState(
      file, &kMountedMethods,
      new MountedFile{library, api, is_read_only, StatementLog::Instance().Open(name),
                      HiddenSideFiles(name), MountedPages(std::move(mount))});
}

int OpenMountedJournal(sqlite3_file* file, sqlite3_file* database) {
  return OpenJournalBeside(file, PagesOf(database).store());
}

bool IsMountedFile(const sqlite3_file* file) {
  return file != nullptr && file->pMethods == &kMountedMethods;
}

bool NoteMountedConnection(SqliteApi api, sqlite3* database) {
  sqlite3_file* file = nullptr;
  api->file_control(database, nullptr, SQLITE_FCNTL_FILE_POINTER, &file);
  if (!IsMountedFile(file)) return false;
  StateOf<MountedFile>(file).database = database;
  api->set_authorizer(database, AuthorizeMounted, &StateOf<MountedFile>(file));
  return true;
}

}  // namespace clustor
