#include "sqlite/mount/local_writes.h"

#include "sqlite/mount/mount.h"
#include "sqlite/mount/mounted_file.h"

namespace clustor {
namespace {

// The first version with sqlite3_set_clientdata.
constexpr int kClientDataVersion = 3044000;

struct WatchedConnection {
  SqliteApi api;
  sqlite3* database;
};

int NoteWrittenFiles(void* data) {
  const auto [api, database] = *static_cast<const WatchedConnection*>(data);
  for (int at = 0; const char* const schema = api->db_name(database, at); ++at) {
    if (api->txn_state(database, schema) != SQLITE_TXN_WRITE) continue;
    const char* const path = api->db_filename(database, schema);
    if (path == nullptr || *path == '\0') continue;
    sqlite3_file* file = nullptr;
    api->file_control(database, schema, SQLITE_FCNTL_FILE_POINTER, &file);
    if (!IsMountedFile(file)) Mount::NoteLocalWrite(path);
  }
  // Anything else would turn the commit into a rollback.
  return 0;
}

}  // namespace

void WatchLocalWrites(SqliteApi api, sqlite3* database) {
  if (api->libversion_number() < kClientDataVersion) return;
  auto* const watched = new WatchedConnection{api, database};
  const auto destroy = [](void* data) { delete static_cast<WatchedConnection*>(data); };
  // If this fails, SQLite has called `destroy`.
  if (api->set_clientdata(database, "clustor.local-writes", watched, destroy) != SQLITE_OK) return;
  api->commit_hook(database, NoteWrittenFiles, watched);
}

}  // namespace clustor
