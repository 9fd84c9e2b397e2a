// A temporary file on a VFS that takes only what SQLite itself would give it.
#include "sqlite/system_file.h"

#include <algorithm>
#include <cstring>
#include <random>
#include <string_view>

#include "check.h"
#include "pages/scratch_file.h"
#include "sqlite/file_handle.h"

namespace clustor::test {
namespace {

constexpr int kLargestPageBytes = 65536;
constexpr size_t kMebibyte = 1024 * 1024;
constexpr std::string_view kSecretText = "a secret row";

using Bytes = std::vector<std::byte>;

// A VFS with one file in memory.
struct MemoryVfs : sqlite3_vfs {
  MemoryVfs();

  Bytes contents;
  size_t capacity_bytes = SIZE_MAX;
  int oversized_call_count = 0;
};

int ReadMemory(sqlite3_file* file, void* to, int count, sqlite3_int64 offset) {
  MemoryVfs& vfs = StateOf<MemoryVfs>(file);
  if (count > kLargestPageBytes) ++vfs.oversized_call_count;
  const auto length = static_cast<sqlite3_int64>(vfs.contents.size());
  const auto present = std::clamp<sqlite3_int64>(length - offset, 0, count);
  std::memset(to, 0, count);
  if (present > 0) std::memcpy(to, &vfs.contents[offset], present);
  return present == count ? SQLITE_OK : SQLITE_IOERR_SHORT_READ;
}

int WriteMemory(sqlite3_file* file, const void* from, int count, sqlite3_int64 offset) {
  MemoryVfs& vfs = StateOf<MemoryVfs>(file);
  if (count > kLargestPageBytes) ++vfs.oversized_call_count;
  const auto end = static_cast<size_t>(offset + count);
  if (end > vfs.capacity_bytes) return SQLITE_FULL;
  vfs.contents.resize(std::max(vfs.contents.size(), end));
  std::memcpy(&vfs.contents[offset], from, count);
  return SQLITE_OK;
}

constexpr sqlite3_io_methods kMemoryMethods = [] {
  sqlite3_io_methods methods = CommonMethods();
  methods.xClose = [](sqlite3_file*) { return SQLITE_OK; };
  methods.xRead = ReadMemory;
  methods.xWrite = WriteMemory;
  methods.xTruncate = [](sqlite3_file* file, sqlite3_int64 bytes) {
    StateOf<MemoryVfs>(file).contents.resize(bytes);
    return SQLITE_OK;
  };
  methods.xFileSize = [](sqlite3_file* file, sqlite3_int64* bytes) {
    *bytes = static_cast<sqlite3_int64>(StateOf<MemoryVfs>(file).contents.size());
    return SQLITE_OK;
  };
  return methods;
}();

MemoryVfs::MemoryVfs() : sqlite3_vfs{} {
  szOsFile = kVfsFileBytes;
  xOpen = [](sqlite3_vfs* vfs, const char*, sqlite3_file* file, int, int*) {
    return OpenWithState(file, &kMemoryMethods, static_cast<MemoryVfs*>(vfs));
  };
}

Bytes RandomBytes(size_t count, std::mt19937_64* random) {
  Bytes bytes(count);
  for (std::byte& each : bytes) each = static_cast<std::byte>((*random)());
  return bytes;
}

StatusOr<std::shared_ptr<BlockFile>> OpenEncrypted(MemoryVfs* vfs) {
  auto file = std::make_unique<SystemFile>(vfs);
  file->Open(0);
  return BlockFile::Create(PosixEnv(), std::move(file), Secrecy::kEncrypted);
}

TEST(SystemFile, TransfersAnyLengthInCallsOfAtMostOnePage) {
  std::mt19937_64 random(1);
  for (const size_t count : {1, 65535, 65536, 65537, 131071, 131072, 131073, 400000}) {
    MemoryVfs vfs;
    SystemFile file(&vfs);
    CHECK_EQ(file.Open(0), SQLITE_OK);
    const Bytes written = RandomBytes(count, &random);
    Bytes read(count);

    CHECK_OK(file.WriteAt(7, written));

    CHECK_EQ(file.ReadAt(7, read).value(), count);
    CHECK(read == written);
    CHECK_EQ(file.Bytes().value(), 7 + count);
    CHECK_EQ(vfs.oversized_call_count, 0);
  }
}

TEST(SystemFile, AReadThatPassesTheEndReturnsWhatThereIs) {
  std::mt19937_64 random(2);
  MemoryVfs vfs;
  SystemFile file(&vfs);
  CHECK_EQ(file.Open(0), SQLITE_OK);
  const Bytes written = RandomBytes(200000, &random);
  CHECK_OK(file.WriteAt(0, written));
  CHECK_OK(file.Truncate(150000));

  for (const size_t offset : {0, 18928, 84464, 149999, 150000, 160000}) {
    Bytes read(200000);
    const size_t count = file.ReadAt(offset, read).value();
    CHECK_EQ(count, 150000 - std::min<size_t>(offset, 150000));
    CHECK(std::memcmp(read.data(), &written[offset], count) == 0);
  }
}

TEST(SystemFile, AWriteThatFitsOnlyInPartReportsAFullDisk) {
  MemoryVfs vfs;
  vfs.capacity_bytes = 100000;
  SystemFile file(&vfs);
  CHECK_EQ(file.Open(0), SQLITE_OK);

  CHECK_EQ(file.WriteAt(0, Bytes(131072)).code(), StatusCode::kDiskFull);
}

TEST(SystemFile, HoldsALargeScratchFileAndKeepsItSecret) {
  std::mt19937_64 random(3);
  MemoryVfs vfs;
  ScratchFile file(0, [&] { return OpenEncrypted(&vfs); });
  const auto secret = std::as_bytes(std::span(kSecretText));
  Bytes model(2 * kMebibyte);
  CHECK_OK(file.WriteAt(0, model));

  for (int step = 0; step < 40; ++step) {
    Bytes bytes = RandomBytes(secret.size() + random() % 200000, &random);
    std::ranges::copy(secret, bytes.begin());
    const size_t offset = step % 2 == 0 ? model.size() : random() % model.size();
    CHECK_OK(file.WriteAt(offset, bytes));
    model.resize(std::max(model.size(), offset + bytes.size()));
    std::memcpy(&model[offset], bytes.data(), bytes.size());
  }

  Bytes read(model.size());
  CHECK_EQ(file.ReadAt(0, read).value(), model.size());
  CHECK(read == model);
  CHECK(vfs.contents.size() > 2 * kMebibyte);
  CHECK(std::search(vfs.contents.begin(), vfs.contents.end(), secret.begin(), secret.end()) ==
        vfs.contents.end());
  CHECK_EQ(vfs.oversized_call_count, 0);
}

}  // namespace
}  // namespace clustor::test
