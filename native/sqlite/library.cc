#include "sqlite/library.h"

#include <cstdio>
#include <map>
#include <string_view>
#include <utility>

#include "os/mutex.h"
#include "sqlite/mount/local_writes.h"
#include "sqlite/mount/mounted_file.h"
#include "sqlite/page_vfs.h"
#include "sqlite/watchdog.h"

namespace clustor {

int NoteConnection(sqlite3* database, char** error, SqliteApi api);

namespace {

// The first version with sqlite3_database_file_object.
constexpr int kSqliteVersionMin = 3032000;

struct Registry {
  struct Entry {
    SqliteLibrary library{};
    // Of all threads. Our VFS is the default while there is any.
    int scope_count = 0;
  };

  Mutex mutex;
  std::map<SqliteApi, Entry> entries GUARDED_BY(mutex);
};

Registry& TheRegistry() {
  static Registry& registry = *new Registry;
  return registry;
}

thread_local SqliteLibrary* loaded_library = nullptr;
thread_local ConnectionScope* current_scope = nullptr;

// A driver may have been unloaded with a worker thread, and loaded again at the same address.
SqliteLibrary* Register(SqliteApi api) {
  Registry& registry = TheRegistry();
  const MutexLock lock(&registry.mutex);
  SqliteLibrary& library = registry.entries[api].library;
  if (library.api != nullptr && api->vfs_find(library.vfs_name) != nullptr) return &library;
  library.api = api;
  library.system_vfs = api->vfs_find(nullptr);
  // A process may have several copies of the addon.
  std::snprintf(library.vfs_name, sizeof(library.vfs_name), "clustor-%p",
                static_cast<void*>(&library));
  InitializeVfs(&library);
  api->vfs_register(&library.vfs, 0);
  api->auto_extension(reinterpret_cast<void (*)()>(&NoteConnection));
  return &library;
}

void CountScope(SqliteLibrary* library, int change) {
  Registry& registry = TheRegistry();
  const MutexLock lock(&registry.mutex);
  int& count = registry.entries[library->api].scope_count;
  count += change;
  library->api->vfs_register(count > 0 ? &library->vfs : library->system_vfs, 1);
}

// libsql's own VFS is that of SQLite3 Multiple Ciphers, which takes a connection's VFS for its own
// when it gets a key. So a connection to a plain file gets that VFS back. SQLite has no function
// for this, but the VFS is the first field of a connection, which the comparison checks.
void RestoreCipherVfs(SqliteApi api, sqlite3* database) {
  Registry& registry = TheRegistry();
  const MutexLock lock(&registry.mutex);
  const SqliteLibrary& library = registry.entries[api].library;
  if (!library.has_other_driver) return;
  if (!std::string_view(library.system_vfs->zName).starts_with("multipleciphers")) return;
  sqlite3_vfs*& vfs = *reinterpret_cast<sqlite3_vfs**>(database);
  if (vfs == &library.vfs) vfs = library.system_vfs;
}

struct Identity {
  std::shared_ptr<DriverConnection> connection;
  int position;
};

// The function's argument cannot lead to the table, so each scope sets this for its thread.
thread_local SqliteApi scope_api = nullptr;

void ReturnPosition(sqlite3_context* context, int, sqlite3_value**) {
  if (scope_api == nullptr) return;
  scope_api->result_int(context, static_cast<Identity*>(scope_api->user_data(context))->position);
}

void NoteClosed(void* data) {
  const std::unique_ptr<Identity> identity(static_cast<Identity*>(data));
  Watchdog::Instance().Disarm(identity->connection.get());
  identity->connection->store = nullptr;
  identity->connection->database = nullptr;
}

}  // namespace

// SQLite calls this for every connection that it opens.
int NoteConnection(sqlite3* database, char**, SqliteApi api) {
  const bool is_mounted = NoteMountedConnection(api, database);
  ConnectionScope* const scope = current_scope;
  if (scope == nullptr && !is_mounted) RestoreCipherVfs(api, database);
  if (scope == nullptr) WatchLocalWrites(api, database);
  if (scope == nullptr || scope->library_->api != api) return SQLITE_OK;
  const auto connection = std::make_shared<DriverConnection>(scope->library_);
  connection->database = database;
  if (IsPaged(api, database)) {
    connection->store = scope->store_;
    ReserveSealBytes(api, database);
  }
  // Before the program's `connect` goes on, which may set an authorizer of its own.
  api->set_authorizer(database, Authorize, connection.get());
  auto* identity = new Identity{connection, static_cast<int>(scope->connections_.size())};
  scope->connections_.push_back(connection);
  return api->create_function_v2(database, "_clustor_connection", 0,
                                 SQLITE_UTF8 | SQLITE_DIRECTONLY, identity, ReturnPosition, nullptr,
                                 nullptr, NoteClosed);
}

int LoadIntoSqlite(SqliteApi api, sqlite3* loader) {
  if (api->libversion_number() < kSqliteVersionMin) return SQLITE_ERROR;
  SqliteLibrary* const library = Register(api);
  // Such a driver may load the addon on any thread, so its connection says what it is for.
  if (api->exec(loader, "DROP TABLE _clustor_other_driver", nullptr, nullptr, nullptr) ==
      SQLITE_OK) {
    library->has_other_driver = true;
    KeepVfsDefault(library);
  } else {
    loaded_library = library;
  }
  return SQLITE_OK_LOAD_PERMANENTLY;
}

void KeepVfsDefault(SqliteLibrary* library) { CountScope(library, 1); }

SqliteLibrary* TakeLoadedLibrary() { return std::exchange(loaded_library, nullptr); }

ConnectionScope::ConnectionScope(SqliteLibrary* library, std::shared_ptr<PageStore> store)
    : library_(library), store_(std::move(store)), outer_(std::exchange(current_scope, this)) {
  scope_api = library->api;
  if (store_ == nullptr) return;
  sqlite3_vfs* const system = library->system_vfs;
  std::vector<char> path(static_cast<size_t>(system->mxPathname) + 1);
  system->xFullPathname(system, store_->path().c_str(), system->mxPathname, path.data());
  full_path_ = path.data();
  CountScope(library, 1);
}

ConnectionScope::~ConnectionScope() {
  if (store_ != nullptr) CountScope(library_, -1);
  current_scope = outer_;
  scope_api = outer_ == nullptr ? nullptr : outer_->library_->api;
}

ConnectionScope* ConnectionScope::Current() { return current_scope; }

std::shared_ptr<PageStore> ConnectionScope::StoreFor(const char* full_path) const {
  return full_path_ == full_path ? store_ : nullptr;
}

std::shared_ptr<DriverConnection> ConnectionScope::Find(size_t position) const {
  if (position >= connections_.size()) return nullptr;
  const std::shared_ptr<DriverConnection>& found = connections_[position];
  return found->database != nullptr && found->store == store_ ? found : nullptr;
}

void ReserveSealBytes(SqliteApi api, sqlite3* database) {
  int bytes = kSealBytes;
  api->file_control(database, "main", SQLITE_FCNTL_RESERVE_BYTES, &bytes);
}

}  // namespace clustor
