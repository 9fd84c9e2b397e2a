// The bytes of a page in state.db: docs/reference/database-files.md.
//
// SQLite leaves the last 32 bytes of each page to us. They hold the page's seal:
//
//   checksummed   0 magic, 8 bytes | 8 sum of seals u32 | 12 zeros | 28 CRC32C u32
//                 (the magic and the sum only in the first page)
//   encrypted     0 IV, 12 bytes | 12 key epoch u32 | 16 GCM tag, 16 bytes
//
// The first 100 bytes of an encrypted file stay readable. SQLite's magic and its unused bytes are
// replaced there:
//
//   0 magic, 8 bytes | 8 sum of seals u32 | 12 CRC32C of the page u32 | 72 salt, 16 bytes |
//   88 oldest key epoch u32
//
// A seal covers the page's number. Pages are numbered from 0, and SQLite's from 1.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <string>

#include "base/status.h"
#include "crypto/aead.h"
#include "crypto/key_ring.h"
#include "os/env.h"

namespace clustor {

inline constexpr size_t kSealBytes = 32;
inline constexpr size_t kDatabaseHeaderBytes = 100;
inline constexpr size_t kPageBytesMax = 65536;
// SQLite locks bytes from this offset on, and leaves the page there unused.
inline constexpr uint64_t kLockByteOffset = 0x40000000;

using Page = std::span<std::byte>;
using ConstPage = std::span<const std::byte>;
using FileSalt = std::array<std::byte, 16>;

enum class PageFormat : uint8_t {
  kEmpty,
  kPlain,    // A SQLite file without valid seals.
  kForeign,  // Unknown bytes: a driver's own encryption, or damage.
  kChecksummed,
  kEncrypted,
};

// What the first page records about the others.
struct FileSummary {
  // Changes if a page is replaced with an earlier version of itself.
  uint32_t seal_sum = 0;
  // 0 unless the file is encrypted.
  uint32_t oldest_epoch = 0;
};

// SQLite's integers are big-endian.
uint32_t LoadBig32(const std::byte* from);
void StoreBig32(std::byte* to, uint32_t value);

// `start` is the first kPageBytesMax bytes of a file, or all of a shorter one.
PageFormat FormatOf(ConstPage start);
// These read the header of a file of any format. PageBytesOf returns 0 for an invalid size.
uint32_t PageBytesOf(ConstPage header);
uint32_t PageCountOf(ConstPage header);
// Whether this is the header of an unencrypted SQLite file whose pages have room for seals.
bool HasRoomForSeals(ConstPage header);
// Marks a SQLite file as one with a rollback journal, instead of a write-ahead log.
void ClearWalMode(Page header);
// REQUIRES: the sealed first page of an encrypted file.
FileSalt SaltOf(ConstPage first_page);

inline bool IsLockPage(uint32_t number, size_t page_bytes) {
  return uint64_t{number} * page_bytes == kLockByteOffset;
}

// kSnapshotCorrupt.
Status DamagedFile(const std::string& path, const std::string& why);

// Seals and opens the pages of one file. An object belongs to one thread at a time.
//
// Nonces: the key of a page is HMAC-SHA256(data key, label and salt). Each file draws its own salt,
// also one that is received from a peer or a backup. Each checkpoint draws a random 96-bit IV, and
// counts up from it. No counter is stored, so neither a crash nor a copied directory can set one
// back. Two IVs meet with a probability below 2 * checkpoints * pages written / 2^96.
class PageSealer {
 public:
  // Without keys it writes checksums.
  PageSealer(std::shared_ptr<const KeyHolder> keys, const FileSalt& salt)
      : keys_(std::move(keys)), salt_(salt) {}

  // Chooses the active key and a new IV. Call it before a series of Seal.
  // Errors: kKeyUnknownEpoch, kIo.
  Status BeginWriting(Env* env);
  // The epoch that Seal uses; 0 for checksums.
  uint32_t epoch() const { return epoch_; }

  // In place. The summary goes into page 0 alone.
  Status Seal(uint32_t number, Page page, const FileSummary& summary = {});
  // In place; zeroes the seal. False if the page is damaged. Errors: kKeyUnknownEpoch.
  StatusOr<bool> Open(uint32_t number, Page page);
  // Errors: kKeyUnknownEpoch.
  Status RequireKey(uint32_t epoch) { return CipherOf(epoch).status(); }

  // These read a sealed page.
  uint32_t SealOf(ConstPage page) const;
  uint32_t EpochOf(ConstPage page) const;
  FileSummary SummaryOf(ConstPage first_page) const;

 private:
  Status Encrypt(uint32_t number, Page page, const FileSummary& summary);
  StatusOr<bool> Decrypt(uint32_t number, Page page);
  StatusOr<AesGcm*> CipherOf(uint32_t epoch);

  const std::shared_ptr<const KeyHolder> keys_;
  const FileSalt salt_;
  std::map<uint32_t, AesGcm> ciphers_;
  uint32_t epoch_ = 0;
  GcmIv iv_{};
};

}  // namespace clustor
