// CacheEnv: an Env whose files answer ReadIfCached as a test decides, and count their calls.
#pragma once

#include <atomic>
#include <memory>
#include <string>
#include <utility>

#include "os/env_wrapper.h"
#include "os/thread.h"

namespace clustor::test {

class CacheEnv final : public EnvWrapper {
 public:
  using EnvWrapper::EnvWrapper;

  StatusOr<std::unique_ptr<File>> OpenFile(const std::string& path, OpenMode mode) override {
    ++wait_count;
    StatusOr<std::unique_ptr<File>> file = base()->OpenFile(path, mode);
    if (!file.ok()) return file;
    return std::unique_ptr<File>(std::make_unique<CacheFile>(this, std::move(*file), mode));
  }
  uint64_t MonotonicNs() override { return now_ns; }

  std::atomic<CachedRead> answer{CachedRead::kRead};
  std::atomic<uint32_t> read_delay_ms{0};
  std::atomic<uint64_t> now_ns{1};
  // Of the calls that may wait for a disk: opening, closing and ReadAt.
  std::atomic<int> wait_count{0};
  std::atomic<int> prefetch_count{0};
  // Of the files that are open only for reading.
  std::atomic<int> reading_count{0};

 private:
  class CacheFile final : public File {
   public:
    CacheFile(CacheEnv* env, std::unique_ptr<File> file, OpenMode mode)
        : env_(env), file_(std::move(file)), is_reading_(mode == OpenMode::kReadOnly) {
      env_->reading_count += is_reading_;
    }
    ~CacheFile() override {
      ++env_->wait_count;
      env_->reading_count -= is_reading_;
    }

    StatusOr<size_t> ReadAt(uint64_t offset, std::span<std::byte> into) override {
      ++env_->wait_count;
      if (env_->read_delay_ms > 0) SleepMs(env_->read_delay_ms);
      return file_->ReadAt(offset, into);
    }
    CachedRead ReadIfCached(uint64_t offset, std::span<std::byte> into) override {
      if (const CachedRead given = env_->answer; given != CachedRead::kRead) return given;
      const StatusOr<size_t> bytes = file_->ReadAt(offset, into);
      return bytes.ok() && *bytes == into.size() ? CachedRead::kRead : CachedRead::kUnknown;
    }
    void Prefetch(uint64_t, uint64_t) override { ++env_->prefetch_count; }
    Status WriteAt(uint64_t offset, std::span<const std::byte> bytes) override {
      return file_->WriteAt(offset, bytes);
    }
    Status SyncData() override { return file_->SyncData(); }
    Status Allocate(uint64_t bytes) override { return file_->Allocate(bytes); }
    Status Truncate(uint64_t bytes) override { return file_->Truncate(bytes); }
    StatusOr<uint64_t> Bytes() override { return file_->Bytes(); }

   private:
    CacheEnv* const env_;
    const std::unique_ptr<File> file_;
    const bool is_reading_;
  };
};

}  // namespace clustor::test
