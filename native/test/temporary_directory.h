// TemporaryDirectory: for tests on the real file system.
#pragma once

#include <cstdlib>
#include <filesystem>
#include <string>
#include <system_error>

#include "check.h"
#include "os/env.h"

namespace clustor::test {

// A directory of its own, removed at the end.
class TemporaryDirectory {
 public:
  TemporaryDirectory() {
    std::byte random[8];
    if (!PosixEnv()->RandomBytes(random).ok()) std::abort();
    path_ = Parent() + "/clustor-test-" + Hex(random);
    if (!PosixEnv()->CreateDirectories(path_).ok()) std::abort();
  }
  ~TemporaryDirectory() {
    std::error_code ignored;
    std::filesystem::remove_all(path_, ignored);
  }

  const std::string& path() const { return path_; }

 private:
  static std::string Parent() {
#if defined(_WIN32)
    return std::filesystem::temp_directory_path().string();
#else
    return "/var/tmp";  // /tmp may be in memory, which the log refuses.
#endif
  }

  std::string path_;
};

}  // namespace clustor::test
