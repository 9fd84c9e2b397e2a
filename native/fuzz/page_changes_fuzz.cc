// PageLog::Stage: the changed pages that a leader logs, and the differences within them.
#include "base/coding.h"
#include "fuzz_target.h"
#include "page_log_fixture.h"
#include "pages/page_diff.h"

namespace clustor::fuzz {

namespace {

using test::Database;
using test::kDatabasePageBytes;
using test::Replica;

constexpr size_t kBasePageCount = 4;
// Larger databases are decoded too, but without a model.
constexpr uint64_t kModelPageCountMax = 1024;

struct Base {
  Database database;
  Bytes changes;
};

// It has no file, and memory for all pages.
Replica EmptyReplica() {
  const auto host = std::make_shared<PageHost>(UINT64_MAX, UINT64_MAX);
  return Replica(PageStore::Open({.path = "", .host = host, .is_probe = true}).value());
}

const Base& TheBase() {
  static const Base base = [] {
    test::Random random(1);
    Database database;
    Bytes changes = EmptyReplica().Propose(&database, kBasePageCount, &random).value();
    return Base{std::move(database), std::move(changes)};
  }();
  return base;
}

Replica BaseReplica() {
  Replica replica = EmptyReplica();
  HOLDS(replica.Apply(TheBase().changes, 1).ok());
  return replica;
}

// What the changes mean, without any rule about which pages they list. Nothing if they mean
// nothing.
std::optional<Database> Interpret(ConstPage changes) {
  const std::optional<uint64_t> page_bytes = TakeVarint(&changes);
  const uint64_t page_count = TakeVarint(&changes).value_or(UINT64_MAX);
  const bool is_whole = TakeVarint(&changes) == 1u;
  if (page_bytes != kDatabasePageBytes || page_count > kModelPageCountMax) return std::nullopt;
  Database database = is_whole ? Database() : TheBase().database;
  database.resize(page_count * kDatabasePageBytes);
  while (const uint64_t tag = TakeVarint(&changes).value_or(0)) {
    const uint64_t byte_count = TakeVarint(&changes).value_or(UINT64_MAX);
    if (byte_count > changes.size()) return std::nullopt;
    const ConstPage steps = changes.first(byte_count);
    changes = changes.subspan(byte_count);
    if (tag > page_count) continue;
    const Page page = WithoutSeal(Page(&database[(tag - 1) * kDatabasePageBytes], *page_bytes));
    if (!ApplyPageDiff(Bytes(page.begin(), page.end()), steps, page)) return std::nullopt;
  }
  return changes.size() == sizeof(uint64_t) ? std::optional(database) : std::nullopt;
}

// Returns the new database, or nothing if the changes were refused.
std::optional<Database> Apply(ConstPage changes, size_t piece_bytes) {
  Replica replica = BaseReplica();
  Status status = replica.Stage(changes, piece_bytes);
  if (status.ok()) status = replica.log.Publish(test::PositionOf(2));
  if (!status.ok()) {
    HOLDS(status.code() == StatusCode::kInvalidArgument);
    HOLDS(replica.IsAt(TheBase().database, 1));
    return std::nullopt;
  }
  PageStore::View view(replica.store);
  const Database database = test::ReadAll(&view).value();
  HOLDS(replica.IsAt(database, 2));
  HOLDS(HasRoomForSeals(database) && PageBytesOf(database) == kDatabasePageBytes);
  HOLDS(PageCountOf(database) == view.extent().page_count);
  return database;
}

// The two halves of the input are two versions of a page.
void CheckDiff(ConstPage input) {
  const size_t size = std::min(input.size() / 2, kPageBytesMax);
  if (size == 0) return;
  const Bytes before(input.begin(), input.begin() + static_cast<ptrdiff_t>(size));
  Bytes steps;
  AppendPageDiff(before, input.last(size), &steps);
  Bytes patched(size);
  HOLDS(steps.size() <= 2 * size + 2 && ApplyPageDiff(before, steps, patched));
  HOLDS(Equal(patched, input.last(size)));
}

void Run(std::span<const std::byte> input) {
  CheckDiff(input);
  // No mutation would find the checksum.
  Bytes changes(input.begin(), input.end());
  const std::optional<Database> meant = Interpret(changes);
  if (meant) Store64(&changes[changes.size() - sizeof(uint64_t)], test::ChecksumOf(*meant));
  const std::optional<Database> database = Apply(changes, SIZE_MAX);
  HOLDS(!database || database == meant ||
        database->size() > kModelPageCountMax * kDatabasePageBytes);
  HOLDS(Apply(changes, 1 + changes.size() % 61) == database);
}

std::vector<Bytes> Seeds() {
  std::vector<Bytes> seeds = {TheBase().changes};
  test::Random random(2);
  for (const size_t page_count : {1, 3, 4, 4, 7}) {
    Database database = TheBase().database;
    seeds.push_back(BaseReplica().Propose(&database, page_count, &random).value());
    HOLDS(Apply(seeds.back(), SIZE_MAX) == database);
  }
  return seeds;
}

FUZZ_TARGET("page_changes", Run, Seeds);

}  // namespace

}  // namespace clustor::fuzz
