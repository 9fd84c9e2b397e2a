// Views for rehearsals, and the count of slow reads that makes a leader use them.
#include <memory>
#include <random>
#include <vector>

#include "cache_env.h"
#include "check.h"
#include "page_fixture.h"

namespace clustor::test {

namespace {

using Kind = PageStore::View::Kind;

// A store whose pages are all in its file.
struct StoredPages {
  explicit StoredPages(Secrecy secrecy = Secrecy::kReadable) {
    bool is_ready = env.CreateDirectories("/data").ok();
    store = OpenStore(&env, secrecy).value();
    is_ready = is_ready && Commit(store, &model, 40, &random).ok();
    if (!is_ready || !MakeCheckpoint(store.get()).ok()) Fail(__FILE__, __LINE__, "cannot fill");
  }

  Status ReadLast(Kind kind) {
    std::vector<std::byte> page(kDatabasePageBytes);
    return PageStore::View(store, kind).ReadAt(39 * kDatabasePageBytes, page).status();
  }

  FaultEnv disk;
  CacheEnv env{&disk};
  std::mt19937_64 random{1};
  Database model;
  std::shared_ptr<PageStore> store;
};

}  // namespace

TEST(PageRehearsal, OnlyStartsTheReadOfAColdPage) {
  for (const Secrecy secrecy : kSecrecies) {
    StoredPages pages(secrecy);
    pages.env.answer = CachedRead::kWouldWait;
    pages.env.wait_count = pages.env.prefetch_count = 0;

    CHECK(pages.ReadLast(Kind::kRehearsal).code() == StatusCode::kLocked);

    CHECK_EQ(pages.env.wait_count.load(), 0);
    CHECK_EQ(pages.env.prefetch_count.load(), 1);
    CHECK_OK(pages.store->status().damage);
    CHECK_OK(pages.ReadLast(Kind::kAhead));
    pages.env.answer = CachedRead::kRead;
    PageStore::View view(pages.store, Kind::kRehearsal);
    CHECK(Shows(&view, pages.model));
  }
}

TEST(PageRehearsal, NeverCommitsAndKeepsOutNoWriter) {
  StoredPages pages;
  PageStore::View writer(pages.store);
  PageStore::View rehearsal(pages.store, Kind::kRehearsal);
  Database rehearsed = pages.model;

  CHECK(rehearsal.BeginWrite());
  CHECK(writer.BeginWrite());
  CHECK_OK(Change(&rehearsal, &rehearsed, 45, &pages.random));
  rehearsal.Commit();
  rehearsal.EndWrite();

  PageStore::View reader(pages.store);
  CHECK(Shows(&reader, pages.model));
  CHECK(!reader.BeginWrite());
  CHECK_EQ(pages.store->status().changed_bytes, 0u);
}

TEST(PageRehearsal, CountsOnlyTheWritersSlowReadsOfColdPages) {
  StoredPages pages;
  pages.env.read_delay_ms = 1;
  const auto count_after = [&](CachedRead answer, Kind kind) {
    pages.env.answer = answer;
    return pages.ReadLast(kind).ok() ? pages.store->TakeSlowReadCount() : UINT32_MAX;
  };

  CHECK_EQ(count_after(CachedRead::kWouldWait, Kind::kAhead), 1u);
  CHECK_EQ(count_after(CachedRead::kWouldWait, Kind::kCommitted), 0u);
  CHECK_EQ(count_after(CachedRead::kRead, Kind::kAhead), 0u);
  CHECK_EQ(count_after(CachedRead::kUnknown, Kind::kAhead), 0u);
}

}  // namespace clustor::test
