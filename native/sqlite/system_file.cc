#include "sqlite/system_file.h"

#include <algorithm>

namespace clustor {
namespace {

Status StatusOfVfsResult(int result) {
  if (result == SQLITE_OK) return Status::Ok();
  return Status(result == SQLITE_FULL ? StatusCode::kDiskFull : StatusCode::kIo,
                "SQLite could not read or write a temporary file; check the free space in "
                "SQLITE_TMPDIR, TMPDIR or /var/tmp, whichever applies first");
}

}  // namespace

SystemFile::SystemFile(sqlite3_vfs* system)
    : system_(system),
      memory_(static_cast<size_t>(system->szOsFile) / sizeof(std::max_align_t) + 1) {}

SystemFile::~SystemFile() {
  if (handle()->pMethods != nullptr) handle()->pMethods->xClose(handle());
}

int SystemFile::Open(int flags) {
  return system_->xOpen(system_, nullptr, handle(), flags, nullptr);
}

Status SystemFile::WriteAt(uint64_t offset, std::span<const std::byte> bytes) {
  for (size_t done = 0; done < bytes.size(); done += kTransferBytesMax) {
    const int count = static_cast<int>(std::min(kTransferBytesMax, bytes.size() - done));
    const auto at = static_cast<sqlite3_int64>(offset + done);
    const int result = handle()->pMethods->xWrite(handle(), &bytes[done], count, at);
    RETURN_IF_ERROR(StatusOfVfsResult(result));
  }
  return Status::Ok();
}

StatusOr<size_t> SystemFile::ReadAt(uint64_t offset, std::span<std::byte> into) {
  for (size_t done = 0; done < into.size(); done += kTransferBytesMax) {
    const int count = static_cast<int>(std::min(kTransferBytesMax, into.size() - done));
    const auto at = static_cast<sqlite3_int64>(offset + done);
    const int result = handle()->pMethods->xRead(handle(), &into[done], count, at);
    // A read ahead may pass the end of the file, and the VFS does not say by how much.
    if (result == SQLITE_IOERR_SHORT_READ) {
      const StatusOr<uint64_t> end = Bytes();
      RETURN_IF_ERROR(end.status());
      return static_cast<size_t>(std::clamp<uint64_t>(*end, offset, offset + done + count) -
                                 offset);
    }
    RETURN_IF_ERROR(StatusOfVfsResult(result));
  }
  return into.size();
}

StatusOr<uint64_t> SystemFile::Bytes() {
  sqlite3_int64 bytes = 0;
  RETURN_IF_ERROR(StatusOfVfsResult(handle()->pMethods->xFileSize(handle(), &bytes)));
  return static_cast<uint64_t>(bytes);
}

Status SystemFile::Truncate(uint64_t bytes) {
  const auto length = static_cast<sqlite3_int64>(bytes);
  return StatusOfVfsResult(handle()->pMethods->xTruncate(handle(), length));
}

Status SystemFile::SyncData() { return StatusOfVfsResult(SQLITE_MISUSE); }

Status SystemFile::Allocate(uint64_t) { return StatusOfVfsResult(SQLITE_MISUSE); }

}  // namespace clustor
