// DirectoryWatch: tells with one system call that no entry of a directory has changed.
#pragma once

#include <cstdint>
#include <string>

namespace clustor {

// One thread at a time.
class DirectoryWatch {
 public:
  enum class Follows : uint8_t {
    kPath,
    // The caller has other evidence that the path still leads to the same directory. The watch may
    // then keep a descriptor, which is cheaper to ask.
    kDirectory,
  };

  virtual ~DirectoryWatch() = default;
  // False only if this is the directory of the previous call, and nothing was created, removed or
  // renamed in it since that call returned. True whenever that is uncertain.
  virtual bool MayHaveChanged(const std::string& path) = 0;
};

}  // namespace clustor
