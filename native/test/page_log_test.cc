// What a page log refuses, and how it meets full disks, power cuts, copies and other threads.
#include <atomic>
#include <thread>

#include "page_log_fixture.h"
#include "pages/page_diff.h"
#include "pages/page_file_writer.h"
#include "temporary_directory.h"

namespace clustor::test {
namespace {

constexpr StatusCode kRefused = StatusCode::kInvalidArgument;

struct Pair {
  explicit Pair(Secrecy secrecy = Secrecy::kReadable)
      : leader(OpenStore(&leader_env, secrecy).value()),
        follower(OpenStore(&env, secrecy).value()) {}

  // A write that the leader has committed, and the follower has not seen.
  Changes Next(size_t page_count) {
    const Changes changes = leader.Propose(&model, page_count, &random).value();
    return leader.log.Promote(PositionOf(++index)).ok() ? changes : Changes();
  }

  Status Replicate(size_t page_count) {
    const Changes changes = Next(page_count);
    return follower.Apply(changes, index);
  }

  Random random{1};
  FaultEnv leader_env;
  FaultEnv env;
  Replica leader;
  Replica follower;
  Database model;
  uint32_t index = 0;
};

// A layer that changes one byte of one page, and not the header.
StatusOr<Changes> ProposeByte(Replica* replica, uint32_t number) {
  PageStore::View view(replica->store, ViewKind::kAhead);
  std::vector<std::byte> page(kDatabasePageBytes);
  RETURN_IF_ERROR(view.ReadAt(number * page.size(), page).status());
  page[500] ^= std::byte{1};
  if (!view.BeginWrite()) return Status(StatusCode::kLocked, "there is another writer");
  RETURN_IF_ERROR(view.WriteAt(number * page.size(), page));
  view.Commit();
  replica->log.KeepCall();
  replica->log.Cut(false);
  return replica->Encode();
}

TEST(PageDiff, TurnsTheOldPageIntoTheNewOne) {
  Random random(1);
  for (const size_t page_bytes : {size_t{512}, size_t{4096}, kPageBytesMax}) {
    std::vector<std::byte> before(page_bytes - kSealBytes);
    for (size_t round = 0; round < 2'000'000 / page_bytes; round += kStride) {
      std::vector<std::byte> after = before;
      Edit(after, &random);
      std::vector<std::byte> steps;
      AppendPageDiff(before, after, &steps);
      CHECK_EQ(steps.empty(), before == after);
      CHECK(steps.size() <= 2 * page_bytes);
      std::vector<std::byte> patched(before.size(), std::byte{0xee});
      CHECK(ApplyPageDiff(before, steps, patched));
      CHECK(patched == after);
      before = std::move(after);
    }
  }
}

TEST(PageDiff, LogsAShiftOfCellsInAFewBytes) {
  Random random(1);
  std::vector<std::byte> before(4096 - kSealBytes);
  for (std::byte& each : before) each = static_cast<std::byte>(random());
  std::vector<std::byte> after = before;
  std::memmove(&after[103], &after[100], 3000);
  std::memset(&after[3500], 0, 400);
  std::vector<std::byte> steps;

  AppendPageDiff(before, after, &steps);

  CHECK(steps.size() < 40);
}

TEST(PageLog, RefusesAWriteForAnotherBase) {
  Pair pair;
  CHECK_OK(pair.Replicate(10));
  const Database base = pair.model;
  const Changes first = pair.Next(10);
  const Changes second = pair.Next(12);

  CHECK_EQ(pair.follower.Stage(second).code(), kRefused);
  CHECK_EQ(pair.follower.log.Publish(PositionOf(3)).code(), kRefused);
  CHECK(pair.follower.IsAt(base, 1));
  CHECK_OK(pair.follower.Apply(first, 2));
  CHECK_OK(pair.follower.Apply(second, 3));
  CHECK_EQ(pair.follower.Stage(first).code(), kRefused);
  CHECK(pair.follower.IsAt(pair.model, 3));

  FaultEnv env;
  CHECK_EQ(Replica(OpenStore(&env, Secrecy::kReadable).value()).Stage(first).code(), kRefused);
}

TEST(PageLog, TakesNoOtherBytesFromDamagedChanges) {
  Pair pair;
  CHECK_OK(pair.Replicate(6));
  const Changes changes = pair.Next(4);
  for (size_t at = 0; at < changes.size(); at += kStride) {
    Changes damaged = changes;
    damaged[at] ^= static_cast<std::byte>(1 << at % 8);
    // A move may find the same bytes at another offset.
    if (pair.follower.Stage(damaged).ok() && pair.follower.log.Adopt().ok()) {
      CHECK(pair.follower.Shows(pair.model, ViewKind::kAhead));
      pair.follower.log.Drop();
    }
  }
  Changes longer = changes;
  longer.push_back(std::byte{0});
  CHECK_EQ(pair.follower.Stage(longer).code(), kRefused);
  CHECK_OK(pair.follower.Apply(changes, 2));
}

TEST(PageLog, RefusesStagedChangesWhoseBaseWasDropped) {
  Pair pair;
  CHECK_OK(pair.Replicate(10));
  const Changes below = ProposeByte(&pair.leader, 3).value();
  const Changes above = ProposeByte(&pair.leader, 7).value();
  PageLog& log = pair.follower.log;
  const auto stage_and_drop = [&](size_t byte_count) {
    RETURN_IF_ERROR(pair.follower.Stage(below));
    RETURN_IF_ERROR(log.Adopt());
    RETURN_IF_ERROR(log.Stage(ConstPage(above).first(byte_count), true));
    log.Drop();
    return Status::Ok();
  };

  CHECK_OK(stage_and_drop(above.size()));
  CHECK_EQ(log.Publish(PositionOf(2)).code(), kRefused);
  CHECK_OK(stage_and_drop(above.size()));
  CHECK_EQ(log.Adopt().code(), kRefused);
  CHECK_OK(stage_and_drop(5));
  CHECK_EQ(log.Stage(ConstPage(above).subspan(5), false).code(), kRefused);
  CHECK(pair.follower.IsAt(pair.model, 1));
}

TEST(PageLog, RefusesAPageCountThatTheHeaderDoesNotHave) {
  Pair pair;
  CHECK_OK(pair.Replicate(3));
  Changes changes;
  // Two pages remain, and the third is cut off.
  for (const uint64_t value : std::array<uint64_t, 6>{kDatabasePageBytes, 2, 0, 3, 0, 0}) {
    AppendVarint(value, &changes);
  }
  pair.model.resize(2 * kDatabasePageBytes);
  const uint64_t checksum = ChecksumOf(pair.model);
  for (int shift = 0; shift < 64; shift += 8) {
    changes.push_back(static_cast<std::byte>(checksum >> shift));
  }

  CHECK_EQ(pair.follower.Stage(changes).code(), kRefused);
}

TEST(PageLog, KeepsNothingOfATransactionWhoseBaseWasDropped) {
  Pair pair;
  CHECK_OK(pair.Replicate(10));
  Database dropped = pair.model;
  CHECK_OK(pair.leader.Propose(&dropped, 14, &pair.random).status());
  PageStore::View view(pair.leader.store, ViewKind::kAhead);
  CHECK(view.BeginWrite());
  CHECK_OK(EditPages(&view, &dropped, 14, &pair.random));

  pair.leader.log.Drop();

  CHECK_EQ(EditPages(&view, &dropped, 14, &pair.random).code(), StatusCode::kLocked);
  view.Commit();
  CHECK(!pair.leader.log.UndoCall());
  CHECK(pair.leader.Shows(pair.model, ViewKind::kAhead));
}

TEST(PageLog, ACommitOfAStatementEndsTheLayersOfASwitch) {
  for (const size_t piece_bytes : {100, 100'000}) {
    Pair pair;
    Replica& leader = pair.leader;
    const auto cut_whole = [&] {
      RETURN_IF_ERROR(leader.Write(&pair.model, 10, &pair.random));
      leader.log.KeepCall();
      leader.log.Cut(true);
      return Status::Ok();
    };
    Changes changes;
    CHECK_OK(cut_whole());
    const bool was_encoded = leader.EncodePiece(piece_bytes, &changes).value();

    pair.model.clear();
    CHECK_OK(Commit(leader.store, &pair.model, 5, &pair.random));
    CHECK_OK(cut_whole());

    CHECK_EQ(leader.log.Promote(PositionOf(1)).code(), kRefused);
    if (!was_encoded) CHECK_EQ(leader.Encode().status().code(), kRefused);
    CHECK_OK(pair.follower.Apply(leader.Encode().value(), 1));
    CHECK(pair.follower.IsAt(pair.model, 1));
  }
}

TEST(PageLog, AClosedStoreIsNotTakenForADamagedOne) {
  Pair pair;
  CHECK_OK(pair.Replicate(3));

  pair.follower.store->Close();

  CHECK_EQ(pair.follower.Stage(pair.Next(3)).code(), StatusCode::kClosed);
}

TEST(PageLog, APieceCanBeRepeatedAfterAFullDiskAtAnyWrite) {
  for (const size_t piece_bytes : {300, 100'000}) {
    int full_count = 0;
    for (int nth = 1; nth <= 25; nth += kStride) {
      Pair pair(kSecrecies[nth % 2]);
      CHECK_OK(pair.Replicate(12));
      const Database base = pair.model;
      const Changes changes = pair.Next(40);
      pair.env.FailCall(Call::kWrite, nth, ENOSPC, true, 700);
      for (size_t at = 0; at < changes.size(); at += piece_bytes) {
        const ConstPage piece(&changes[at], std::min(piece_bytes, changes.size() - at));
        if (pair.follower.log.Stage(piece, at == 0).ok()) continue;
        ++full_count;
        CHECK_EQ(pair.follower.log.Stage(piece, at == 0).code(), StatusCode::kDiskFull);
        CHECK(pair.follower.IsAt(base, 1));
        pair.env.ClearFaults();
        CHECK_OK(pair.follower.log.Stage(piece, at == 0));
      }
      CHECK_OK(pair.follower.log.Publish(PositionOf(2)));
      CHECK(pair.follower.IsAt(pair.model, 2));
    }
    CHECK(full_count >= 20 / kStride);
  }
}

TEST(PageLog, ACallThatMeetsAFullDiskLeavesTheEarlierOnes) {
  Pair pair;
  CHECK_OK(pair.Replicate(12));
  CHECK_OK(pair.leader.Write(&pair.model, 15, &pair.random));
  pair.leader.log.KeepCall();
  Database undone = pair.model;
  CHECK_OK(pair.leader.Write(&undone, 9, &pair.random));

  pair.leader_env.FailCall(Call::kWrite, 1, ENOSPC, true);

  CHECK_EQ(pair.leader.Write(&undone, 90, &pair.random).code(), StatusCode::kDiskFull);
  CHECK(pair.leader.log.UndoCall());
  CHECK(pair.leader.log.Cut(false));
  CHECK_OK(pair.follower.Apply(pair.leader.Encode().value(), 2));
  CHECK_OK(pair.leader.log.Promote(PositionOf(2)));
  CHECK(pair.leader.IsAt(pair.model, 2) && pair.follower.IsAt(pair.model, 2));
}

TEST(PageLog, ALargeWriteTakesBoundedMemoryAndBoundedWorkForEachPiece) {
  constexpr size_t kPageCount = 2500;
  const std::shared_ptr<PageHost> host = NewHost();
  FaultEnv envs[2];
  Replica leader(OpenStore(&envs[0], Secrecy::kReadable, host).value());
  Replica follower(OpenStore(&envs[1], Secrecy::kEncrypted, host).value());
  Random random(1);
  Database model;
  CHECK_OK(leader.Write(&model, kPageCount, &random));
  leader.log.KeepCall();
  leader.log.Cut(true);

  Changes changes;
  CHECK(!leader.EncodePiece(2 * model.size(), &changes).value());
  CHECK(leader.EncodePiece(2 * model.size(), &changes).value());
  CHECK_OK(follower.Stage(changes, 10'000));

  CHECK(host->memory_bytes <= host->memory_bytes_max);
  leader.log.Drop();
  follower.log.DiscardStaged();
  CHECK_EQ(host->memory_bytes.load(), 0u);
}

struct State {
  Database database;
  uint32_t index = 0;
};

// The file has the last checkpoint or the running one. From the first, the log leads to the second.
bool Recovers(FaultEnv* image, const State& durable, const State& running, ConstPage changes) {
  const StatusOr<std::shared_ptr<PageStore>> store = OpenStore(image, Secrecy::kReadable);
  if (!store.ok() || !ScanAll(store->get()).ok()) return false;
  Replica replica(*store);
  if (replica.IsAt(durable.database, durable.index)) {
    const Status replayed = changes.empty() ? replica.log.Move(PositionOf(running.index))
                                            : replica.Apply(changes, running.index);
    if (!replayed.ok()) return false;
  }
  return replica.IsAt(running.database, running.index) && MakeCheckpoint(store->get()).ok() &&
         ScanAll(store->get()).ok();
}

TEST(PositionPage, APowerCutLeavesItWithItsPages) {
  // A count of 0 moves only the position. An index of 0 switches the log to statements.
  constexpr std::pair<size_t, uint32_t> kWrites[] = {{6, 1}, {7, 2}, {0, 3}, {7, 4}, {6, 5},
                                                     {3, 6}, {3, 0}, {3, 8}, {9, 9}, {8, 0}};
  for (const Secrecy secrecy : kSecrecies) {
    Pair pair(secrecy);
    State durable;
    CHECK_OK(Commit(pair.follower.store, &durable.database, 8, &pair.random));
    CHECK_OK(MakeCheckpoint(pair.follower.store.get()));
    for (const auto& [page_count, index] : kWrites) {
      Changes changes;
      if (page_count == 0) {
        CHECK_OK(pair.follower.log.Move(PositionOf(index)));
      } else {
        changes = pair.leader.Propose(&pair.model, page_count, &pair.random).value();
        CHECK_OK(pair.leader.log.Promote(PositionOf(index)));
        CHECK_OK(pair.follower.Apply(changes, index));
      }
      const State running{pair.model, index};
      int bad_count = 0;
      pair.env.OnChange([&] {
        bad_count += !Recovers(pair.env.Copy().get(), durable, running, changes);
        for (int i = 0; i < 3; i += kStride) {
          const std::unique_ptr<FaultEnv> image = pair.env.CrashImage(&pair.random, {});
          bad_count += !Recovers(image.get(), durable, running, changes);
        }
      });
      const Status status = MakeCheckpoint(pair.follower.store.get(), 3 * kDatabasePageBytes);
      pair.env.OnChange(nullptr);
      CHECK_OK(status);
      CHECK_EQ(bad_count, 0);
      // The cut of the file is not synced, so an old position page may be left.
      const std::unique_ptr<FaultEnv> image = pair.env.DropUnsynced();
      const Replica recovered(OpenStore(image.get(), secrecy).value());
      CHECK_OK(ScanAll(recovered.store.get()));
      CHECK(recovered.IsAt(pair.model, index));
      durable = running;
    }
  }
}

TEST(PositionPage, ItsDamageOrItsLostWriteIsFound) {
  for (const Secrecy secrecy : kSecrecies) {
    Pair pair(secrecy);
    CHECK_OK(pair.Replicate(5));
    CHECK_OK(MakeCheckpoint(pair.follower.store.get()));
    const std::vector<std::byte> old_file = pair.env.Bytes(kDatabase);
    CHECK_OK(pair.follower.log.Move(PositionOf(2)));
    CHECK_OK(MakeCheckpoint(pair.follower.store.get()));
    const std::vector<std::byte> file = pair.env.Bytes(kDatabase);
    const size_t start = pair.model.size();
    CHECK_EQ(file.size(), start + kDatabasePageBytes);

    std::vector<std::byte> damaged[] = {file, file, file};
    damaged[0][start + 30] ^= std::byte{1};
    damaged[1].resize(start);
    std::memcpy(&damaged[2][start], &old_file[start], kDatabasePageBytes);
    for (const std::vector<std::byte>& bytes : damaged) {
      const std::unique_ptr<FaultEnv> image = pair.env.Copy();
      image->SetBytes(kDatabase, bytes);
      CHECK_EQ(Recover(image.get()).status().code(), StatusCode::kSnapshotCorrupt);
    }
  }
}

TEST(PositionPage, ACopyInAnotherFormatGoesOnFromIt) {
  Pair pair;
  CHECK_OK(pair.Replicate(9));
  PageStore::View view(pair.leader.store, ViewKind::kCopy);
  const Database base = pair.model;
  const Changes changes = pair.Next(14);
  CHECK_OK(MakeCheckpoint(pair.leader.store.get()));
  FaultEnv env;
  CHECK_OK(env.OpenFile(kDatabase, OpenMode::kTruncate).status());
  const std::shared_ptr<PageHost> host = NewHost();
  const auto writer = PageFileWriter::Open(&env, kDatabase, {host, &host->keys}).value();

  CHECK_OK(writer->Append(ReadAll(&view).value()));
  CHECK_OK(writer->Finish());

  Replica copy(OpenStore(&env, Secrecy::kReadable, host).value());
  CHECK_OK(ScanAll(copy.store.get()));
  CHECK(copy.store->secrecy() == Secrecy::kEncrypted && copy.IsAt(base, 1));
  CHECK_OK(copy.Apply(changes, 2));
  CHECK(copy.IsAt(pair.model, 2));
}

// A copy has the checksum of its own pages.
bool IsConsistent(const std::shared_ptr<PageStore>& store) {
  PageStore::View view(store, ViewKind::kCopy);
  const StatusOr<Database> bytes = ReadAll(&view);
  const StatusOr<uint64_t> sum = SumOfPageHashes(&view, 0, view.extent().page_count - 1);
  if (!bytes.ok() || !sum.ok()) return false;
  const std::optional<LogPosition> position = DecodePositionPage(
      ConstPage(*bytes).last(kDatabasePageBytes), ConstPage(*bytes).first(kDatabasePageBytes));
  return position && position->checksum == *sum;
}

TEST(PageLogThreads, AWriterAndCopiesAndCheckpointsRunBesideTheLog) {
  const TemporaryDirectory directory;
  const auto open = [&](Secrecy secrecy, const char* name) {
    return OpenStore(PosixEnv(), secrecy, NewHost(), directory.path() + name).value();
  };
  Replica leader(open(Secrecy::kEncrypted, "/leader.db"));
  Replica follower(open(Secrecy::kReadable, "/follower.db"));
  Random random(1);
  Database model;
  CHECK_OK(follower.Apply(leader.Propose(&model, 20, &random).value(), 1));
  CHECK_OK(leader.log.Promote(PositionOf(1)));
  std::atomic<bool> is_over = false;
  std::atomic<int> failure_count = 0;
  const auto repeat = [&](auto work) {
    return std::thread([&, work] {
      for (; !is_over; std::this_thread::yield()) {
        failure_count += !work(leader.store) + !work(follower.store);
      }
    });
  };
  std::thread threads[] = {
      repeat([](auto store) { return MakeCheckpoint(store.get(), 8 * kDatabasePageBytes).ok(); }),
      repeat([](auto store) { return IsConsistent(store) && ScanAll(store.get()).ok(); }),
  };

  failure_count += !leader.Write(&model, 20, &random).ok();
  for (uint32_t index = 2; index <= 100; ++index) {
    leader.log.KeepCall();
    leader.log.Cut(index % 10 == 0);
    const Database expected = model;
    std::thread writer([&] {
      failure_count += !leader.Write(&model, 10 + random() % 30, &random).ok();
      failure_count += !leader.Shows(model, ViewKind::kAhead);
    });
    const StatusOr<Changes> changes = leader.Encode();
    failure_count += !changes.ok() || !follower.Apply(*changes, index).ok() ||
                     !leader.log.Promote(PositionOf(index)).ok() || !leader.IsAt(expected, index) ||
                     !follower.IsAt(expected, index);
    writer.join();
  }
  is_over = true;
  for (std::thread& each : threads) each.join();

  CHECK_EQ(failure_count.load(), 0);
}

}  // namespace
}  // namespace clustor::test
