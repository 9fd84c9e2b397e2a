// SystemFile: a temporary file of the driver's VFS, which chooses its directory, as a File.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "os/env.h"
#include "sqlite/library.h"

namespace clustor {

class SystemFile final : public File {
 public:
  // SQLite never transfers more than its largest page in one call, and a VFS may rely on that. The
  // unix VFS keeps only the low 17 bits of a length, so it would write nothing of 128 KiB.
  static constexpr size_t kTransferBytesMax = 64 * 1024;

  explicit SystemFile(sqlite3_vfs* system);
  ~SystemFile() override;
  SystemFile(const SystemFile&) = delete;
  SystemFile& operator=(const SystemFile&) = delete;

  // Returns a result code of SQLite. The other methods require that it was SQLITE_OK.
  int Open(int flags);

  Status WriteAt(uint64_t offset, std::span<const std::byte> bytes) override;
  StatusOr<size_t> ReadAt(uint64_t offset, std::span<std::byte> into) override;
  StatusOr<uint64_t> Bytes() override;
  Status Truncate(uint64_t bytes) override;
  // These fail, because a temporary file is neither synced nor preallocated.
  Status SyncData() override;
  Status Allocate(uint64_t bytes) override;

 private:
  sqlite3_file* handle() { return reinterpret_cast<sqlite3_file*>(memory_.data()); }

  sqlite3_vfs* const system_;
  std::vector<std::max_align_t> memory_;
};

}  // namespace clustor
