// File::ReadIfCached on the real file system.
#include <cstddef>
#include <memory>
#include <string>
#include <vector>

#include "check.h"
#include "os/closing_env.h"
#include "os/env.h"
#include "temporary_directory.h"

namespace clustor::test {

namespace {

constexpr size_t kFileBytes = 1 << 20;
constexpr size_t kPartBytes = 5000;

std::vector<std::byte> PartAt(size_t offset, size_t bytes = kPartBytes) {
  std::vector<std::byte> part(bytes);
  for (size_t at = 0; at < bytes; ++at) part[at] = static_cast<std::byte>((offset + at) % 251);
  return part;
}

std::unique_ptr<File> WriteFile(Env* env, const std::string& path) {
  std::unique_ptr<File> file = env->OpenFile(path, OpenMode::kCreate).value();
  const bool is_written = file->WriteAt(0, PartAt(0, kFileBytes)).ok() && file->SyncData().ok();
  if (!is_written) Fail(__FILE__, __LINE__, "cannot write " + path);
  return file;
}

}  // namespace

TEST(CachedRead, ReturnsCachedBytesUnlessTheSystemCannotTell) {
  const TemporaryDirectory directory;
  const std::unique_ptr<File> file = WriteFile(PosixEnv(), directory.path() + "/f");
  std::vector<std::byte> part(kPartBytes);

  const CachedRead read = file->ReadIfCached(70'001, part);

  CHECK(read == CachedRead::kUnknown || (read == CachedRead::kRead && part == PartAt(70'001)));
}

// The system may keep the pages, or fetch them before the call returns.
TEST(CachedRead, NeverCallsARangeReadOfWhichAPartIsMissing) {
  const TemporaryDirectory directory;
  const std::unique_ptr<File> file = WriteFile(PosixEnv(), directory.path() + "/f");
  std::vector<std::byte> all(kFileBytes);
  const bool can_tell = file->ReadIfCached(0, all) != CachedRead::kUnknown;
  all.assign(kFileBytes, std::byte{0});
  file->DropCache(kFileBytes / 2, kFileBytes / 2);

  const CachedRead read = file->ReadIfCached(0, all);

  CHECK_EQ(read != CachedRead::kUnknown, can_tell);
  CHECK(read != CachedRead::kRead || all == PartAt(0, kFileBytes));
}

TEST(CachedRead, LeavesTheEndOfTheFileToReadAt) {
  const TemporaryDirectory directory;
  const std::unique_ptr<File> file = WriteFile(PosixEnv(), directory.path() + "/f");
  std::vector<std::byte> part(kPartBytes);

  CHECK(file->ReadIfCached(kFileBytes - 1, part) == CachedRead::kUnknown);
  CHECK(file->ReadIfCached(uint64_t{1} << 32, part) == CachedRead::kUnknown);
  CHECK_EQ(file->ReadAt(kFileBytes - 1, part).value(), 1u);
}

TEST(CachedRead, PassesThroughAClosingEnvUntilItsFilesAreClosed) {
  const TemporaryDirectory directory;
  const std::string path = directory.path() + "/f";
  ClosingEnv env(PosixEnv());
  const std::unique_ptr<File> file = WriteFile(&env, path);
  std::vector<std::byte> part(kPartBytes);
  const CachedRead unwrapped =
      PosixEnv()->OpenFile(path, OpenMode::kReadOnly).value()->ReadIfCached(0, part);

  CHECK(file->ReadIfCached(0, part) == unwrapped);
  env.CloseFiles();
  CHECK(file->ReadIfCached(0, part) == CachedRead::kUnknown);
}

}  // namespace clustor::test
