#include "pages/block_file.h"

#include <array>
#include <utility>

#include "base/coding.h"
#include "base/crc32c.h"
#include "crypto/hash.h"

namespace clustor {
namespace {

GcmIv IvOf(uint64_t number) {
  GcmIv iv{};
  Store64(iv.data(), number);
  return iv;
}

}  // namespace

StatusOr<std::shared_ptr<BlockFile>> BlockFile::CreateBeside(Env* env, const std::string& database,
                                                             Secrecy secrecy) {
  std::array<std::byte, 8> random;
  RETURN_IF_ERROR(env->RandomBytes(random));
  const std::string path = database + kTemporarySuffix + std::to_string(Load64(random.data()));
  StatusOr<std::unique_ptr<File>> file = env->OpenFile(path, OpenMode::kTruncate);
  RETURN_IF_ERROR(file.status());
  RETURN_IF_ERROR(env->RemoveFile(path));
  return Create(env, std::move(*file), secrecy);
}

StatusOr<std::shared_ptr<BlockFile>> BlockFile::Create(Env* env, std::unique_ptr<File> file,
                                                       Secrecy secrecy) {
  if (secrecy == Secrecy::kReadable) {
    return std::make_shared<BlockFile>(std::move(file), std::nullopt);
  }
  std::array<std::byte, kKeyBytes> key;
  RETURN_IF_ERROR(env->RandomBytes(key));
  StatusOr<AesGcm> cipher = AesGcm::Create(key);
  ZeroSecret(key);
  RETURN_IF_ERROR(cipher.status());
  return std::make_shared<BlockFile>(std::move(file), std::move(*cipher));
}

StatusOr<uint32_t> BlockFile::Add(ConstPage block) {
  const MutexLock lock(&mutex_);
  BlockSeal seal;
  if (cipher_) {
    encrypted_.assign(block.begin(), block.end());
    seal.number = ++write_count_;
    const StatusOr<GcmTag> tag = cipher_->Seal(IvOf(seal.number), {}, encrypted_);
    RETURN_IF_ERROR(tag.status());
    seal.tag = *tag;
    block = encrypted_;
  } else {
    seal.number = Crc32c(block);
  }
  if (free_.empty()) {
    free_.push_back(static_cast<uint32_t>(seals_.size()));
    seals_.emplace_back();
  }
  const uint32_t index = free_.back();
  RETURN_IF_ERROR(file_->WriteAt(uint64_t{index} * block.size(), block));
  free_.pop_back();
  seals_[index] = seal;
  return index;
}

Status BlockFile::Read(uint32_t index, Page block) {
  const StatusOr<size_t> bytes = file_->ReadAt(uint64_t{index} * block.size(), block);
  RETURN_IF_ERROR(bytes.status());
  const MutexLock lock(&mutex_);
  const BlockSeal& seal = seals_[index];
  const StatusOr<bool> is_intact =
      cipher_ ? cipher_->Open(IvOf(seal.number), {}, block, seal.tag, block)
              : seal.number == Crc32c(block);
  RETURN_IF_ERROR(is_intact.status());
  if (*bytes == block.size() && *is_intact) return Status::Ok();
  return DamagedFile("", "a page in a temporary file does not match its checksum");
}

void BlockFile::Remove(uint32_t index) {
  const MutexLock lock(&mutex_);
  free_.push_back(index);
}

}  // namespace clustor
