// The files of page_vfs.h, as SQLite calls them.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "pages/page_store.h"
#include "sqlite/file_handle.h"
#include "sqlite/library.h"

namespace clustor {

// While it exists, SQLite finds no journal and no write-ahead log beside a database.
class HiddenSideFiles {
 public:
  explicit HiddenSideFiles(const char* database_name);
  ~HiddenSideFiles();
  HiddenSideFiles(const HiddenSideFiles&) = delete;
  HiddenSideFiles& operator=(const HiddenSideFiles&) = delete;

 private:
  const std::string database_name_;
};

// While one exists, every new temporary file is encrypted. SQLite does not say which database a
// temporary file is for.
class TemporaryFileEncryption {
 public:
  static bool IsRequired();

  TemporaryFileEncryption();
  ~TemporaryFileEncryption();
  TemporaryFileEncryption(const TemporaryFileEncryption&) = delete;
  TemporaryFileEncryption& operator=(const TemporaryFileEncryption&) = delete;
};

// These return a result code of SQLite, and initialize the file if that is SQLITE_OK.
int OpenPagedFile(SqliteApi api, sqlite3_file* file, std::shared_ptr<PageStore> store,
                  const char* name);
// REQUIRES: IsPagedFile(database).
int OpenJournalFile(sqlite3_file* file, sqlite3_file* database);
int OpenJournalBeside(sqlite3_file* file, const std::shared_ptr<PageStore>& store);
// Encrypts a temporary file of the driver's VFS.
int OpenSecretFile(sqlite3_vfs* system, sqlite3_file* file, int flags);

bool IsPagedFile(const sqlite3_file* file);
// Chooses the kind of all later views. False while one is open. REQUIRES: IsPagedFile(file).
bool SetViewKind(sqlite3_file* file, PageStore::View::Kind kind);
// How many reads its rehearsals have started since the last call. REQUIRES: IsPagedFile(file).
uint32_t TakeFetchCount(sqlite3_file* file);
// See activity.h. REQUIRES for both: IsPagedFile(file).
uint32_t TakeFileActivity(sqlite3_file* file);
void RevokeFile(sqlite3_file* file);
// Pages by their offset in the file.
using WrittenPages = std::map<int64_t, std::vector<std::byte>>;
// Copies each page that SQLite writes from now on; null ends that. REQUIRES: IsPagedFile(file).
void RecordWrites(sqlite3_file* file, WrittenPages* pages);
// See HiddenSideFiles.
bool IsHiddenName(const char* name);
// How many writes of the calling thread have found no room. SQLite gives the same result code when
// a table has no row id left.
uint64_t FullDiskCount();

}  // namespace clustor
