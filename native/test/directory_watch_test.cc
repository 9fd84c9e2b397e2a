// A busy log on the real file system notices every loss, although it rarely examines its files.
#if defined(__linux__)
#include <filesystem>
#include <fstream>
#include <functional>
#include <iterator>
#include <string>

#include "check.h"
#include "log_fixture.h"
#include "os/env_wrapper.h"
#include "temporary_directory.h"

namespace clustor::test {

namespace {

namespace fs = std::filesystem;

class IdentifyingEnv final : public EnvWrapper {
 public:
  IdentifyingEnv() : EnvWrapper(PosixEnv()) {}
  StatusOr<FileId> IdentifyFile(const std::string& path) override {
    ++count;
    if (fails) return Status::FromErrno(EIO, "statx", path);
    return base()->IdentifyFile(path);
  }

  int count = 0;
  bool fails = false;
};

class BusyLog {
 public:
  explicit BusyLog(bool is_wal_inside) {
    LogOptions options = SmallOptions();
    options.directory = directory = top.path() + "/data/p";
    wal = is_wal_inside ? directory + "/wal" : top.path() + "/volume/p";
    if (!is_wal_inside) options.wal_directory = wal;
    options.segment_bytes_max = 2 << 20;
    options.ledger_bytes_max = 256 << 10;
    StatusOr<std::unique_ptr<Log>> opened = Log::Open(&env, options, nullptr, &recorder);
    if (opened.ok()) log = std::move(*opened);
  }

  Status Append() {
    const uint64_t sequence = log->Submit(Frames(++count_, {{1, 0, "entry"}}));
    while (!recorder.StatusOf(sequence)) log->Pump();
    return *recorder.StatusOf(sequence);
  }

  // Returns whether an append came to examine no file.
  bool AppendUntilWatched() {
    for (int count = 0; count < 20'000 && log != nullptr; ++count) {
      env.count = 0;
      if (!Append().ok()) return false;
      if (env.count == 0) return true;
    }
    return false;
  }

  const TemporaryDirectory top;
  IdentifyingEnv env;
  std::string directory;
  std::string wal;
  Recorder recorder;
  std::unique_ptr<Log> log;

 private:
  uint64_t count_ = 0;
};

bool HasWatches() {
  const TemporaryDirectory directory;
  return PosixEnv()->WatchDirectory(directory.path(), DirectoryWatch::Follows::kPath) != nullptr;
}

void MoveAway(const fs::path& path) { fs::rename(path, path.string() + ".moved"); }

auto DescriptorCount() { return std::distance(fs::directory_iterator("/proc/self/fd"), {}); }

}  // namespace

TEST(DirectoryWatch, ABusyLogAcknowledgesNothingAfterALoss) {
  if (!HasWatches()) return;
  const std::function<void(const BusyLog&)> losses[] = {
      [](const BusyLog& busy) { fs::remove(busy.wal + "/durability.log"); },
      [](const BusyLog& busy) { fs::remove(busy.directory + "/identity.json"); },
      [](const BusyLog& busy) { MoveAway(busy.wal + "/segment-0000000001.log"); },
      [](const BusyLog& busy) { MoveAway(fs::path(busy.wal).parent_path()); },
      [](const BusyLog& busy) { MoveAway(busy.top.path() + "/data"); },
  };
  for (const bool is_wal_inside : {true, false}) {
    for (const auto& lose : losses) {
      BusyLog busy(is_wal_inside);
      CHECK(busy.AppendUntilWatched());
      lose(busy);
      CHECK_EQ(busy.Append().code(), StatusCode::kDirectoryLost);
    }
  }
}

TEST(DirectoryWatch, ACheckThatCouldNotExamineTheFilesIsRepeated) {
  if (!HasWatches()) return;
  BusyLog busy(true);
  CHECK(busy.AppendUntilWatched());
  fs::remove(busy.wal + "/durability.log");
  busy.env.fails = true;
  for (int count = 0; count < 100; ++count) CHECK_OK(busy.Append());
  busy.env.fails = false;
  CHECK(!busy.Append().ok());
}

TEST(DirectoryWatch, AnUnrelatedFileCostsALogOnlyAFewChecks) {
  if (!HasWatches()) return;
  const auto before = DescriptorCount();
  {
    BusyLog busy(true);
    CHECK(busy.AppendUntilWatched());
    std::ofstream(busy.directory + "/notes.txt") << "text";
    CHECK(busy.AppendUntilWatched());
    const auto watching = DescriptorCount();
    CHECK_OK(busy.log->Close());
    // Those of the lock and of the directory.
    CHECK(DescriptorCount() <= watching - 2);
  }
  CHECK_EQ(DescriptorCount(), before);
}

TEST(DirectoryWatch, NoticesEachOfManyChangesWithinOneTick) {
  if (!HasWatches()) return;
  for (const auto follows : {DirectoryWatch::Follows::kPath, DirectoryWatch::Follows::kDirectory}) {
    const TemporaryDirectory directory;
    const auto watch = PosixEnv()->WatchDirectory(directory.path(), follows);
    for (int count = 0; count < 1'000; ++count) {
      while (count % 100 == 0 && watch->MayHaveChanged(directory.path())) {
      }
      std::ofstream(directory.path() + "/" + std::to_string(count)).close();
      CHECK(watch->MayHaveChanged(directory.path()));
    }
  }
}

}  // namespace clustor::test
#endif
