#include "binding/holding_env.h"

#include <cstdlib>
#include <memory>
#include <span>
#include <string>
#include <utility>

#include "os/env_wrapper.h"
#include "os/thread.h"

namespace clustor {
namespace {

constexpr uint32_t kPollMs = 2;

bool Exists(const std::string& path) {
  const StatusOr<bool> exists = PosixEnv()->FileExists(path);
  return exists.ok() && *exists;
}

class HoldingFile final : public File {
 public:
  HoldingFile(std::unique_ptr<File> file, const std::string& hold)
      : file_(std::move(file)), hold_(hold) {}

  Status WriteAt(uint64_t offset, std::span<const std::byte> bytes) override {
    return file_->WriteAt(offset, bytes);
  }
  StatusOr<size_t> ReadAt(uint64_t offset, std::span<std::byte> into) override {
    return file_->ReadAt(offset, into);
  }
  CachedRead ReadIfCached(uint64_t offset, std::span<std::byte> into) override {
    return file_->ReadIfCached(offset, into);
  }
  Status SyncData() override {
    while (Exists(hold_)) SleepMs(kPollMs);
    return file_->SyncData();
  }
  Status Allocate(uint64_t bytes) override { return file_->Allocate(bytes); }
  StatusOr<uint64_t> Bytes() override { return file_->Bytes(); }

 private:
  const std::unique_ptr<File> file_;
  const std::string& hold_;
};

class HoldingEnv final : public EnvWrapper {
 public:
  HoldingEnv(Env* env, std::string hold) : EnvWrapper(env), hold_(std::move(hold)) {}

  StatusOr<std::unique_ptr<File>> OpenFile(const std::string& path, OpenMode mode) override {
    StatusOr<std::unique_ptr<File>> file = base()->OpenFile(path, mode);
    if (!file.ok()) return file.status();
    return std::unique_ptr<File>(new HoldingFile(std::move(file.value()), hold_));
  }

 private:
  const std::string hold_;
};

Env* MakeEnvOfLogs() {
  const char* hold = std::getenv("CLUSTOR_TEST_HOLD_SYNCS");
  if (hold == nullptr || hold[0] == '\0') return PosixEnv();
  return new HoldingEnv(PosixEnv(), hold);
}

}  // namespace

std::shared_ptr<Env> EnvOfLogs() {
  static Env* const env = MakeEnvOfLogs();
  return {std::shared_ptr<Env>(), env};  // Owns nothing.
}

}  // namespace clustor
