// What POSIX leaves to each system. posix_env.cc holds everything else; linux_*.cc or darwin_*.cc
// are compiled in beside it.
#pragma once

#include <sys/types.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>

#include "base/status.h"
#include "os/directory_watch.h"
#include "os/file_system.h"

namespace clustor {

// Brings the bytes of the file, and what is needed to find them, to the disk itself. Not retried.
Status SyncFileData(int fd, const std::string& path);
// The same for a directory: the names in it.
Status SyncDirectoryFile(int fd, const std::string& path);
// Prepares a descriptor for ReadFileIfCached. False if the system has no such read.
bool PrepareCachedReads(int fd);
// One read that does not wait for the disk, with the result and the errno of pread. EAGAIN means
// that the first byte is not in memory.
ssize_t ReadFileIfCached(int fd, uint64_t offset, std::span<std::byte> into);
// File::StartWriteback.
Status StartFileWriteback(int fd, uint64_t offset, uint64_t bytes, const std::string& path);
// File::Allocate.
Status AllocateFile(int fd, uint64_t bytes, const std::string& path);
// File::Deallocate.
Status DeallocateFile(int fd, uint64_t offset, uint64_t bytes, const std::string& path);
// Env::SyncFileSystem.
Status SyncFileSystemOf(const std::string& directory);
// For OpenDirectFile.
Status BypassPageCache(int fd, const std::string& path);
// Of a path that exists.
StatusOr<FileSystem> StatFileSystem(const std::string& path);
// Env::WatchDirectory.
std::unique_ptr<DirectoryWatch> NewDirectoryWatch(const std::string& path,
                                                  DirectoryWatch::Follows follows);

}  // namespace clustor
