#include "os/closing_env.h"

#include <utility>

namespace clustor {

class ClosingEnv::ClosableFile final : public File {
 public:
  ClosableFile(ClosingEnv* env, std::weak_ptr<File> file) : env_(env), file_(std::move(file)) {}

  ~ClosableFile() override {
    // Declared first, so that the file closes after the mutex is released.
    const std::shared_ptr<File> file = file_.lock();
    const MutexLock lock(&env_->mutex_);
    std::erase(env_->files_, file);
  }

  Status WriteAt(uint64_t offset, std::span<const std::byte> bytes) override {
    const std::shared_ptr<File> file = file_.lock();
    return file ? file->WriteAt(offset, bytes) : Closed();
  }
  Status WritePiecesAt(uint64_t offset, const Pieces& pieces) override {
    const std::shared_ptr<File> file = file_.lock();
    return file ? file->WritePiecesAt(offset, pieces) : Closed();
  }
  Status StartWriteback(uint64_t offset, uint64_t bytes) override {
    const std::shared_ptr<File> file = file_.lock();
    return file ? file->StartWriteback(offset, bytes) : Closed();
  }
  StatusOr<size_t> ReadAt(uint64_t offset, std::span<std::byte> into) override {
    const std::shared_ptr<File> file = file_.lock();
    return file ? file->ReadAt(offset, into) : Closed();
  }
  CachedRead ReadIfCached(uint64_t offset, std::span<std::byte> into) override {
    const std::shared_ptr<File> file = file_.lock();
    return file ? file->ReadIfCached(offset, into) : CachedRead::kUnknown;
  }
  Status SyncData() override {
    const std::shared_ptr<File> file = file_.lock();
    return file ? file->SyncData() : Closed();
  }
  Status Allocate(uint64_t bytes) override {
    const std::shared_ptr<File> file = file_.lock();
    return file ? file->Allocate(bytes) : Closed();
  }
  Status Deallocate(uint64_t offset, uint64_t bytes) override {
    const std::shared_ptr<File> file = file_.lock();
    return file ? file->Deallocate(offset, bytes) : Closed();
  }
  StatusOr<uint64_t> Bytes() override {
    const std::shared_ptr<File> file = file_.lock();
    return file ? file->Bytes() : Closed();
  }
  void DropCache(uint64_t offset, uint64_t bytes) override {
    if (const std::shared_ptr<File> file = file_.lock()) file->DropCache(offset, bytes);
  }

 private:
  static Status Closed() { return Status(StatusCode::kClosed, "the log is closed"); }

  ClosingEnv* const env_;
  const std::weak_ptr<File> file_;
};

StatusOr<std::unique_ptr<File>> ClosingEnv::OpenFile(const std::string& path, OpenMode mode) {
  StatusOr<std::unique_ptr<File>> file = base()->OpenFile(path, mode);
  if (!file.ok() || mode == OpenMode::kReadOnly) return file;
  const MutexLock lock(&mutex_);
  files_.push_back(std::move(*file));
  return std::unique_ptr<File>(std::make_unique<ClosableFile>(this, files_.back()));
}

void ClosingEnv::CloseFiles() {
  std::vector<std::shared_ptr<File>> closing;
  const MutexLock lock(&mutex_);
  closing.swap(files_);
}

}  // namespace clustor
