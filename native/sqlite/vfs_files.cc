#include "sqlite/vfs_files.h"

#include <atomic>
#include <cstring>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "pages/scratch_file.h"
#include "sqlite/activity.h"
#include "sqlite/system_file.h"

namespace clustor {
namespace {

// The journal of a usual batch fits.
constexpr size_t kJournalMemoryBytes = 4 * 1024 * 1024;

struct OpenNames {
  Mutex mutex;
  std::multiset<std::string, std::less<>> names GUARDED_BY(mutex);
};

OpenNames& TheOpenNames() {
  static OpenNames& names = *new OpenNames;
  return names;
}

// Relaxed: the thread that makes a temporary file has opened its database.
std::atomic<int> encrypted_file_count{0};

// One connection's database file.
struct PagedFile {
  PagedFile(SqliteApi its_api, std::shared_ptr<PageStore> its_store, const char* its_name)
      : api(its_api), store(std::move(its_store)), side_files(its_name) {
    if (store->secrecy() == Secrecy::kEncrypted) encryption.emplace();
  }

  const SqliteApi api;
  const std::shared_ptr<PageStore> store;
  const HiddenSideFiles side_files;
  std::optional<TemporaryFileEncryption> encryption;
  PageStore::View::Kind view_kind = PageStore::View::Kind::kCommitted;
  // Present while SQLite holds a lock.
  std::optional<PageStore::View> view;
  // Bits of Activity.
  uint32_t activity = 0;
  bool is_revoked = false;
  // See TakeFetchCount.
  uint32_t fetch_count = 0;
  // The store undoes a transaction by itself, and only SQLite's cache needs the journal. So a
  // connection that is closed after any failure can do without.
  bool omits_next_journal = false;
  // See RecordWrites.
  WrittenPages* recorded = nullptr;
};

thread_local uint64_t full_disk_count = 0;

int ResultOf(const Status& status, int other_failure) {
  if (status.ok()) return SQLITE_OK;
  if (status.IsShortage()) {
    ++full_disk_count;
    return SQLITE_FULL;
  }
  return status.code() == StatusCode::kSnapshotCorrupt ? SQLITE_IOERR_CORRUPTFS : other_failure;
}

template <typename Source>
int Read(Source* source, void* to, int count, sqlite3_int64 offset) {
  const std::span into(static_cast<std::byte*>(to), static_cast<size_t>(count));
  const StatusOr<size_t> bytes = source->ReadAt(static_cast<uint64_t>(offset), into);
  if (!bytes.ok()) return ResultOf(bytes.status(), SQLITE_IOERR_READ);
  return *bytes == into.size() ? SQLITE_OK : SQLITE_IOERR_SHORT_READ;
}

template <typename Target>
int Write(Target* target, const void* from, int count, sqlite3_int64 offset) {
  const std::span bytes(static_cast<const std::byte*>(from), static_cast<size_t>(count));
  return ResultOf(target->WriteAt(static_cast<uint64_t>(offset), bytes), SQLITE_IOERR_WRITE);
}

// SQLite reads the header and the size without a lock, too.
template <typename Use>
int WithView(sqlite3_file* file, Use use) {
  PagedFile& paged = StateOf<PagedFile>(file);
  if (paged.is_revoked) return SQLITE_IOERR_READ;
  if (paged.view) return use(&*paged.view);
  PageStore::View view(paged.store, paged.view_kind);
  return use(&view);
}

// After SQLITE_BUSY the connection keeps its cache, which an I/O error would discard.
int ReadRehearsed(PagedFile* paged, PageStore::View* view, std::span<std::byte> into,
                  uint64_t offset) {
  const StatusOr<size_t> bytes = view->ReadAt(offset, into);
  if (bytes.ok()) return *bytes == into.size() ? SQLITE_OK : SQLITE_IOERR_SHORT_READ;
  if (bytes.status().code() != StatusCode::kLocked) return SQLITE_IOERR_READ;
  ++paged->fetch_count;
  return SQLITE_BUSY;
}

PageStore::View* WriterOf(sqlite3_file* file) {
  std::optional<PageStore::View>& view = StateOf<PagedFile>(file).view;
  return view && view->is_writing() ? &*view : nullptr;
}

// sqlite.org/fileformat2.html, section 1.3.
bool HasOtherSchemaCookie(PageStore::View* view, const std::byte* first_page) {
  constexpr size_t kCookieOffset = 40;
  std::byte cookie[4];
  return !view->ReadAt(kCookieOffset, cookie).ok() ||
         std::memcmp(cookie, first_page + kCookieOffset, sizeof(cookie)) != 0;
}

int Lock(sqlite3_file* file, int level) {
  PagedFile& paged = StateOf<PagedFile>(file);
  if (paged.is_revoked) return SQLITE_IOERR_LOCK;
  if (level != SQLITE_LOCK_SHARED) paged.activity |= kWrote;
  if (!paged.view) paged.view.emplace(paged.store, paged.view_kind);
  const bool is_granted =
      level == SQLITE_LOCK_SHARED || paged.view->is_writing() || paged.view->BeginWrite();
  return is_granted ? SQLITE_OK : SQLITE_BUSY;
}

int Unlock(sqlite3_file* file, int level) {
  std::optional<PageStore::View>& view = StateOf<PagedFile>(file).view;
  if (view) view->EndWrite();
  if (level == SQLITE_LOCK_NONE) view.reset();
  return SQLITE_OK;
}

// `words` is the result, the name and the argument.
int InterceptPragma(PagedFile* paged, char** words) {
  const auto is = [&](const char* name) { return paged->api->stricmp(words[1], name) == 0; };
  if (is("_clustor_omit_journal")) paged->omits_next_journal = true;
  if (words[2] == nullptr) return SQLITE_NOTFOUND;
  // A driver that encrypts by itself must get the plain path, and must not lose its key silently.
  if (is("key") || is("hexkey") || is("textkey") || is("cipher")) return SQLITE_ERROR;
  // As with a write-ahead log, VACUUM keeps the page size.
  if (is("page_size") && PageStore::View(paged->store).Bytes() > 0) return SQLITE_OK;
  // The engine has several connections, and needs ROLLBACK.
  return is("locking_mode") || is("journal_mode") ? SQLITE_OK : SQLITE_NOTFOUND;
}

int Control(sqlite3_file* file, int operation, void* argument) {
  if (operation == SQLITE_FCNTL_PRAGMA) {
    return InterceptPragma(&StateOf<PagedFile>(file), static_cast<char**>(argument));
  }
  if (operation != SQLITE_FCNTL_COMMIT_PHASETWO) return SQLITE_NOTFOUND;
  if (PageStore::View* const writer = WriterOf(file)) writer->Commit();
  return SQLITE_OK;
}

constexpr sqlite3_io_methods kPagedMethods = [] {
  sqlite3_io_methods methods = CommonMethods();
  methods.xClose = DeleteState<PagedFile>;
  methods.xRead = [](sqlite3_file* file, void* to, int count, sqlite3_int64 offset) {
    return WithView(file, [&](PageStore::View* view) {
      PagedFile& paged = StateOf<PagedFile>(file);
      if (paged.view_kind != PageStore::View::Kind::kRehearsal)
        return Read(view, to, count, offset);
      const std::span into(static_cast<std::byte*>(to), static_cast<size_t>(count));
      return ReadRehearsed(&paged, view, into, static_cast<uint64_t>(offset));
    });
  };
  methods.xWrite = [](sqlite3_file* file, const void* from, int count, sqlite3_int64 offset) {
    PageStore::View* const writer = WriterOf(file);
    if (writer == nullptr) return SQLITE_IOERR_WRITE;
    if (offset == 0 && HasOtherSchemaCookie(writer, static_cast<const std::byte*>(from))) {
      StateOf<PagedFile>(file).activity |= kChangedSchemaCookie;
    }
    if (WrittenPages* const recorded = StateOf<PagedFile>(file).recorded) {
      const auto* const bytes = static_cast<const std::byte*>(from);
      (*recorded)[offset].assign(bytes, bytes + count);
    }
    return Write(writer, from, count, offset);
  };
  methods.xTruncate = [](sqlite3_file* file, sqlite3_int64 bytes) {
    PageStore::View* const writer = WriterOf(file);
    if (writer == nullptr) return SQLITE_IOERR_TRUNCATE;
    writer->Truncate(static_cast<uint64_t>(bytes));
    return SQLITE_OK;
  };
  methods.xFileSize = [](sqlite3_file* file, sqlite3_int64* bytes) {
    return WithView(file, [&](PageStore::View* view) {
      *bytes = static_cast<sqlite3_int64>(view->Bytes());
      return SQLITE_OK;
    });
  };
  methods.xLock = Lock;
  methods.xUnlock = Unlock;
  methods.xFileControl = Control;
  return methods;
}();

constexpr sqlite3_io_methods kScratchMethods = [] {
  sqlite3_io_methods methods = CommonMethods();
  methods.xClose = DeleteState<ScratchFile>;
  methods.xRead = [](sqlite3_file* file, void* to, int count, sqlite3_int64 offset) {
    return Read(&StateOf<ScratchFile>(file), to, count, offset);
  };
  methods.xWrite = [](sqlite3_file* file, const void* from, int count, sqlite3_int64 offset) {
    return Write(&StateOf<ScratchFile>(file), from, count, offset);
  };
  methods.xTruncate = [](sqlite3_file* file, sqlite3_int64 bytes) {
    StateOf<ScratchFile>(file).Truncate(static_cast<uint64_t>(bytes));
    return SQLITE_OK;
  };
  methods.xFileSize = [](sqlite3_file* file, sqlite3_int64* bytes) {
    *bytes = static_cast<sqlite3_int64>(StateOf<ScratchFile>(file).Bytes());
    return SQLITE_OK;
  };
  return methods;
}();

// A file that stays empty.
constexpr sqlite3_io_methods kOmittedMethods = [] {
  sqlite3_io_methods methods = kScratchMethods;
  methods.xWrite = [](sqlite3_file*, const void*, int, sqlite3_int64) { return SQLITE_OK; };
  return methods;
}();

}  // namespace

int OpenPagedFile(SqliteApi api, sqlite3_file* file, std::shared_ptr<PageStore> store,
                  const char* name) {
  return OpenWithState(file, &kPagedMethods, new PagedFile(api, std::move(store), name));
}

int OpenJournalFile(sqlite3_file* file, sqlite3_file* database) {
  PagedFile& paged = StateOf<PagedFile>(database);
  if (!std::exchange(paged.omits_next_journal, false)) return OpenJournalBeside(file, paged.store);
  return OpenWithState(file, &kOmittedMethods, new ScratchFile(0, nullptr));
}

int OpenJournalBeside(sqlite3_file* file, const std::shared_ptr<PageStore>& store) {
  const auto open = [store] { return store->NewTemporaryFile(); };
  return OpenWithState(file, &kScratchMethods, new ScratchFile(kJournalMemoryBytes, open));
}

int OpenSecretFile(sqlite3_vfs* system, sqlite3_file* file, int flags) {
  file->pMethods = nullptr;
  auto plain = std::make_unique<SystemFile>(system);
  const int result = plain->Open(flags);
  if (result != SQLITE_OK) return result;
  const StatusOr<std::shared_ptr<BlockFile>> blocks =
      BlockFile::Create(PosixEnv(), std::move(plain), Secrecy::kEncrypted);
  if (!blocks.ok()) return SQLITE_CANTOPEN;
  return OpenWithState(file, &kScratchMethods, new ScratchFile(0, [blocks] { return blocks; }));
}

bool IsPagedFile(const sqlite3_file* file) {
  return file != nullptr && file->pMethods == &kPagedMethods;
}

bool SetViewKind(sqlite3_file* file, PageStore::View::Kind kind) {
  PagedFile& paged = StateOf<PagedFile>(file);
  if (!paged.view) paged.view_kind = kind;
  return !paged.view;
}

uint32_t TakeFetchCount(sqlite3_file* file) {
  return std::exchange(StateOf<PagedFile>(file).fetch_count, 0);
}

uint32_t TakeFileActivity(sqlite3_file* file) {
  return std::exchange(StateOf<PagedFile>(file).activity, 0);
}

void RecordWrites(sqlite3_file* file, WrittenPages* pages) {
  StateOf<PagedFile>(file).recorded = pages;
}

void RevokeFile(sqlite3_file* file) {
  PagedFile& paged = StateOf<PagedFile>(file);
  paged.is_revoked = true;
  paged.view.reset();
}

HiddenSideFiles::HiddenSideFiles(const char* database_name) : database_name_(database_name) {
  OpenNames& open = TheOpenNames();
  const MutexLock lock(&open.mutex);
  open.names.insert(database_name_);
}

HiddenSideFiles::~HiddenSideFiles() {
  OpenNames& open = TheOpenNames();
  const MutexLock lock(&open.mutex);
  open.names.erase(open.names.find(database_name_));
}

bool IsHiddenName(const char* name) {
  const std::string_view whole(name);
  const size_t dash = whole.rfind('-');
  if (!whole.ends_with("-journal") && !whole.ends_with("-wal")) return false;
  OpenNames& open = TheOpenNames();
  const MutexLock lock(&open.mutex);
  return open.names.contains(whole.substr(0, dash));
}

bool TemporaryFileEncryption::IsRequired() {
  return encrypted_file_count.load(std::memory_order_relaxed) > 0;
}

TemporaryFileEncryption::TemporaryFileEncryption() { encrypted_file_count.fetch_add(1); }

TemporaryFileEncryption::~TemporaryFileEncryption() { encrypted_file_count.fetch_sub(1); }

uint64_t FullDiskCount() { return full_disk_count; }

}  // namespace clustor
