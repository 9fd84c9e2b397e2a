// ClosingEnv: an Env whose files can all be closed at once. A closed log lives on until JavaScript
// collects it, and Windows cannot rename or remove a directory while a file in it is open.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "base/status.h"
#include "os/env_wrapper.h"
#include "os/mutex.h"

namespace clustor {

// Outlives its files.
class ClosingEnv final : public EnvWrapper {
 public:
  using EnvWrapper::EnvWrapper;

  StatusOr<std::unique_ptr<File>> OpenFile(const std::string& path, OpenMode mode) override;
  // Closes the files that are open for writing, each as soon as no call uses it; later calls fail
  // with kClosed. Files that are opened for reading are closed by their readers.
  void CloseFiles() EXCLUDES(mutex_);

 private:
  class ClosableFile;

  Mutex mutex_;
  std::vector<std::shared_ptr<File>> files_ GUARDED_BY(mutex_);
};

}  // namespace clustor
