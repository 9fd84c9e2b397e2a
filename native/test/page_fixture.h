// A page store on a FaultEnv, and a model of what it must hold.
#pragma once

#include <algorithm>
#include <cstring>
#include <memory>
#include <random>
#include <string>
#include <vector>

#include "check.h"
#include "fault_env.h"
#include "os/env_wrapper.h"
#include "pages/page_store.h"

namespace clustor::test {

inline constexpr size_t kDatabasePageBytes = 1024;
inline constexpr char kDatabase[] = "/data/state.db";
inline constexpr char kSecret[] = "a row that must stay secret";
inline constexpr Secrecy kSecrecies[] = {Secrecy::kReadable, Secrecy::kEncrypted};

// A plain SQLite file, as far as the store looks into one.
using Database = std::vector<std::byte>;

inline constexpr uint64_t kFreePageCount = 8;

// Reports so little free space that a checkpoint of many temporary pages runs in rounds.
class TightEnv final : public EnvWrapper {
 public:
  explicit TightEnv(Env* env) : EnvWrapper(env) {}
  StatusOr<uint64_t> FreeBytes(const std::string&) override {
    return kFreePageCount * kDatabasePageBytes;
  }
};

inline void SetEpochs(PageHost* host, uint32_t oldest, uint32_t active, uint32_t newest = 0) {
  const auto ring = std::make_shared<KeyRing>();
  for (uint32_t epoch = oldest; epoch <= std::max(active, newest); ++epoch) {
    std::array<std::byte, kKeyBytes> key;
    key.fill(static_cast<std::byte>(epoch));
    ring->AddDek(epoch, key);
  }
  ring->SetActive(active, 0);
  host->keys.Set(ring);
}

// It has memory for a few pages, so that the others go to temporary files.
inline std::shared_ptr<PageHost> NewHost(size_t page_count = 8, size_t patch_kibibytes = 8) {
  const auto host =
      std::make_shared<PageHost>(page_count * kDatabasePageBytes, patch_kibibytes * 1024);
  SetEpochs(host.get(), 1, 1);
  return host;
}

inline StatusOr<std::shared_ptr<PageStore>> OpenStore(Env* env, Secrecy secrecy,
                                                      std::shared_ptr<PageHost> host = NewHost(),
                                                      const std::string& path = kDatabase) {
  return PageStore::Open({.env = env, .path = path, .host = std::move(host), .secrecy = secrecy});
}

inline void FillPage(Page page, std::mt19937_64* random) {
  // The checksum of a journal's record samples few bytes, and misses damage in an empty page.
  const auto filler = static_cast<std::byte>((*random)() % 2 == 0 ? 0 : (*random)());
  std::ranges::fill(page.first(page.size() - kSealBytes), filler);
  const uint64_t version = (*random)();
  std::memcpy(&page[200], &version, sizeof(version));
  std::memcpy(&page[300], kSecret, sizeof(kSecret));
}

// Rewrites some pages and the first, and gives the database this size. `model` changes with it.
inline Status Change(PageStore::View* view, Database* model, size_t page_count,
                     std::mt19937_64* random) {
  Database next = *model;
  next.resize(page_count * kDatabasePageBytes);
  for (size_t number = 0; number < page_count; ++number) {
    const size_t offset = number * kDatabasePageBytes;
    const bool is_new_end = offset >= model->size() && number + 1 == page_count;
    if (number > 0 && !is_new_end && (*random)() % 3 != 0) continue;
    const Page page = Page(next).subspan(offset, kDatabasePageBytes);
    FillPage(page, random);
    if (number == 0) {
      std::ranges::fill(page.first(kDatabaseHeaderBytes), std::byte{0});
      std::memcpy(page.data(), "SQLite format 3\0\4\0\1\1\40", 21);
      StoreBig32(&page[28], static_cast<uint32_t>(page_count));
    }
    RETURN_IF_ERROR(view->WriteAt(offset, page));
  }
  view->Truncate(next.size());
  *model = std::move(next);
  return Status::Ok();
}

inline Status Commit(const std::shared_ptr<PageStore>& store, Database* model, size_t page_count,
                     std::mt19937_64* random) {
  PageStore::View view(store);
  if (!view.BeginWrite()) return Status(StatusCode::kLocked, "there is another writer");
  RETURN_IF_ERROR(Change(&view, model, page_count, random));
  view.Commit();
  return Status::Ok();
}

inline Status FinishCheckpoint(PageStore* store, uint64_t step_bytes = UINT32_MAX) {
  for (;;) {
    const StatusOr<PageStore::Progress> progress = store->ContinueCheckpoint(step_bytes);
    if (!progress.ok() || *progress == PageStore::Progress::kDone) return progress.status();
  }
}

inline Status MakeCheckpoint(PageStore* store, uint64_t step_bytes = UINT32_MAX) {
  store->BeginCheckpoint();
  return FinishCheckpoint(store, step_bytes);
}

inline Status ScanAll(PageStore* store, PageStore::ScanMode mode = PageStore::ScanMode::kVerify) {
  for (uint32_t page = 0;;) {
    const StatusOr<uint32_t> next = store->Scan(page, 4 * kDatabasePageBytes, mode);
    if (!next.ok() || *next == 0) return next.status();
    page = *next;
  }
}

inline StatusOr<Database> ReadAll(PageStore::View* view) {
  Database bytes(view->Bytes());
  RETURN_IF_ERROR(view->ReadAt(0, bytes).status());
  return bytes;
}

inline bool Shows(PageStore::View* view, const Database& expected) {
  const StatusOr<Database> bytes = ReadAll(view);
  return bytes.ok() && *bytes == expected;
}

// Opens the file, checks all of it, and returns its contents.
inline StatusOr<Database> Recover(Env* env, std::shared_ptr<PageHost> host = NewHost()) {
  const StatusOr<std::shared_ptr<PageStore>> store =
      OpenStore(env, Secrecy::kReadable, std::move(host));
  RETURN_IF_ERROR(store.status());
  RETURN_IF_ERROR(ScanAll(store->get()));
  PageStore::View view(*store);
  return ReadAll(&view);
}

inline bool Recovers(Env* env, const Database& expected) {
  const StatusOr<Database> found = Recover(env);
  return found.ok() && *found == expected;
}

}  // namespace clustor::test
