#include "pages/page_format.h"

#include <algorithm>
#include <bit>
#include <cstring>
#include <optional>
#include <string_view>

#include "base/coding.h"
#include "base/crc32c.h"
#include "crypto/hash.h"

namespace clustor {
namespace {

using std::string_view_literals::operator""sv;

constexpr std::string_view kSqliteMagic = "SQLite format 3\0"sv;
constexpr std::string_view kChecksummedMagic = "clustorC";
constexpr std::string_view kEncryptedMagic = "clustorE";
constexpr std::string_view kKeyLabel = "clustor database pages 1";

// Offsets in SQLite's header: sqlite.org/fileformat2.html, section 1.3.
constexpr size_t kPageBytesAt = 16;
constexpr size_t kWriteVersionAt = 18;
constexpr size_t kReadVersionAt = 19;
constexpr size_t kReservedBytesAt = 20;
constexpr size_t kPageCountAt = 28;
constexpr std::byte kJournalVersion{1};
constexpr std::byte kWalVersion{2};

// Offsets in the header of an encrypted file. A checksummed seal has its sum at kSumAt, too.
constexpr size_t kSumAt = 8;
constexpr size_t kHeaderChecksumAt = 12;
constexpr size_t kSaltAt = 72;
constexpr size_t kOldestEpochAt = 88;

// Offsets in a seal.
constexpr size_t kEpochAt = 12;
constexpr size_t kTagAt = 16;
constexpr size_t kChecksumBytes = 4;

ConstPage BytesOf(std::string_view text) { return std::as_bytes(std::span(text)); }

bool StartsWith(ConstPage bytes, std::string_view text) {
  return bytes.size() >= text.size() && std::memcmp(bytes.data(), text.data(), text.size()) == 0;
}

void Put(ConstPage from, std::byte* to) { std::memcpy(to, from.data(), from.size()); }

void Zero(Page bytes) { std::memset(bytes.data(), 0, bytes.size()); }

uint32_t ChecksumOf(uint32_t number, ConstPage page) {
  return Crc32cExtend(number + 1, page.first(page.size() - kChecksumBytes));
}

// Tells damage from a missing key, which the tag alone cannot.
uint32_t HeaderChecksumOf(ConstPage page) {
  const uint32_t start = Crc32c(page.first(kHeaderChecksumAt));
  return Crc32cExtend(start, page.subspan(kHeaderChecksumAt + kChecksumBytes));
}

Page BodyOf(uint32_t number, Page page) {
  return page.first(page.size() - kSealBytes).subspan(number == 0 ? kDatabaseHeaderBytes : 0);
}

void Increment(GcmIv* iv) {
  for (std::byte& each : *iv) {
    each = static_cast<std::byte>(static_cast<uint8_t>(each) + 1);
    if (each != std::byte{0}) return;
  }
}

}  // namespace

uint32_t LoadBig32(const std::byte* from) {
  uint32_t value = 0;
  for (int i = 0; i < 4; ++i) value = value << 8 | static_cast<uint8_t>(from[i]);
  return value;
}

void StoreBig32(std::byte* to, uint32_t value) {
  for (int i = 0; i < 4; ++i) to[i] = static_cast<std::byte>(value >> (24 - 8 * i));
}

// No single flipped bit turns a sealed file into a plain one, whose pages nobody would check.
PageFormat FormatOf(ConstPage start) {
  if (start.empty()) return PageFormat::kEmpty;
  if (start.size() < kDatabaseHeaderBytes) return PageFormat::kForeign;
  if (StartsWith(start, kEncryptedMagic)) return PageFormat::kEncrypted;
  if (!StartsWith(start, kSqliteMagic)) return PageFormat::kForeign;
  const uint32_t page_bytes = PageBytesOf(start);
  if (page_bytes == 0 || page_bytes > start.size()) return PageFormat::kForeign;
  // Every connection of the plain path sets this mode, and leaves the seals as they were.
  const bool is_wal = start[kWriteVersionAt] == kWalVersion && start[kReadVersionAt] == kWalVersion;
  if (is_wal) return PageFormat::kPlain;
  const ConstPage seal = start.subspan(page_bytes - kSealBytes, kSealBytes);
  if (StartsWith(seal, kChecksummedMagic)) return PageFormat::kChecksummed;
  const bool is_blank = std::ranges::all_of(seal, [](std::byte b) { return b == std::byte{0}; });
  return HasRoomForSeals(start) && !is_blank ? PageFormat::kChecksummed : PageFormat::kPlain;
}

uint32_t PageBytesOf(ConstPage header) {
  const uint32_t stored = LoadBig32(&header[kPageBytesAt]) >> 16;
  const uint32_t bytes = stored == 1 ? kPageBytesMax : stored;
  return bytes >= 512 && std::has_single_bit(bytes) ? bytes : 0;
}

uint32_t PageCountOf(ConstPage header) { return LoadBig32(&header[kPageCountAt]); }

bool HasRoomForSeals(ConstPage header) {
  return header.size() >= kDatabaseHeaderBytes && StartsWith(header, kSqliteMagic) &&
         PageBytesOf(header) != 0 && static_cast<size_t>(header[kReservedBytesAt]) == kSealBytes;
}

void ClearWalMode(Page header) {
  header[kWriteVersionAt] = kJournalVersion;
  header[kReadVersionAt] = kJournalVersion;
}

FileSalt SaltOf(ConstPage first_page) {
  FileSalt salt;
  Put(first_page.subspan(kSaltAt, salt.size()), salt.data());
  return salt;
}

Status DamagedFile(const std::string& path, const std::string& why) {
  StatusDetails details;
  details.message = why;
  details.path = path;
  return Status(StatusCode::kSnapshotCorrupt, std::move(details));
}

Status PageSealer::BeginWriting(Env* env) {
  if (keys_ == nullptr) return Status::Ok();
  const std::shared_ptr<const KeyRing> ring = keys_->Get();
  epoch_ = ring == nullptr ? 0 : ring->active_dek();
  RETURN_IF_ERROR(RequireKey(epoch_));
  return env->RandomBytes(iv_);
}

Status PageSealer::Seal(uint32_t number, Page page, const FileSummary& summary) {
  if (keys_ != nullptr) return Encrypt(number, page, summary);
  const Page seal = page.last(kSealBytes);
  Zero(seal);
  if (number == 0) {
    Put(BytesOf(kChecksummedMagic), seal.data());
    Store32(&seal[kSumAt], summary.seal_sum);
  }
  Store32(page.last(kChecksumBytes).data(), ChecksumOf(number, page));
  return Status::Ok();
}

StatusOr<bool> PageSealer::Open(uint32_t number, Page page) {
  const StatusOr<bool> is_intact =
      keys_ != nullptr ? Decrypt(number, page) : SealOf(page) == ChecksumOf(number, page);
  Zero(page.last(kSealBytes));
  return is_intact;
}

uint32_t PageSealer::SealOf(ConstPage page) const {
  return Load32(page.last(kChecksumBytes).data());
}

uint32_t PageSealer::EpochOf(ConstPage page) const {
  return keys_ == nullptr ? 0 : Load32(&page.last(kSealBytes)[kEpochAt]);
}

FileSummary PageSealer::SummaryOf(ConstPage first_page) const {
  if (keys_ == nullptr) return {.seal_sum = Load32(&first_page.last(kSealBytes)[kSumAt])};
  return {Load32(&first_page[kSumAt]), Load32(&first_page[kOldestEpochAt])};
}

Status PageSealer::Encrypt(uint32_t number, Page page, const FileSummary& summary) {
  const StatusOr<AesGcm*> cipher = CipherOf(epoch_);
  RETURN_IF_ERROR(cipher.status());
  std::array<std::byte, 4> position;
  Store32(position.data(), number);
  if (number == 0) {
    Put(BytesOf(kEncryptedMagic), page.data());
    Store32(&page[kSumAt], summary.seal_sum);
    Store32(&page[kHeaderChecksumAt], 0);
    Put(salt_, &page[kSaltAt]);
    Store32(&page[kOldestEpochAt], summary.oldest_epoch);
  }
  Increment(&iv_);
  const ConstPage covered = number == 0 ? page.first(kDatabaseHeaderBytes) : Page(position);
  const StatusOr<GcmTag> tag = (*cipher)->Seal(iv_, covered, BodyOf(number, page));
  RETURN_IF_ERROR(tag.status());
  const Page seal = page.last(kSealBytes);
  Put(iv_, seal.data());
  Store32(&seal[kEpochAt], epoch_);
  Put(*tag, &seal[kTagAt]);
  if (number == 0) Store32(&page[kHeaderChecksumAt], HeaderChecksumOf(page));
  return Status::Ok();
}

StatusOr<bool> PageSealer::Decrypt(uint32_t number, Page page) {
  if (number == 0) {
    if (Load32(&page[kHeaderChecksumAt]) != HeaderChecksumOf(page)) return false;
    Store32(&page[kHeaderChecksumAt], 0);
  }
  const StatusOr<AesGcm*> cipher = CipherOf(EpochOf(page));
  RETURN_IF_ERROR(cipher.status());
  const Page seal = page.last(kSealBytes);
  GcmIv iv;
  GcmTag tag;
  Put(seal.first(iv.size()), iv.data());
  Put(seal.subspan(kTagAt), tag.data());
  std::array<std::byte, 4> position;
  Store32(position.data(), number);
  const ConstPage covered = number == 0 ? page.first(kDatabaseHeaderBytes) : Page(position);
  const Page body = BodyOf(number, page);
  const StatusOr<bool> is_intact = (*cipher)->Open(iv, covered, body, tag, body);
  if (number == 0) {
    Put(BytesOf(kSqliteMagic), page.data());
    Zero(page.subspan(kSaltAt, kOldestEpochAt + 4 - kSaltAt));
  }
  return is_intact;
}

StatusOr<AesGcm*> PageSealer::CipherOf(uint32_t epoch) {
  if (const auto known = ciphers_.find(epoch); known != ciphers_.end()) return &known->second;
  const std::shared_ptr<const KeyRing> ring = keys_->Get();
  const std::optional<KeyView> data_key = ring == nullptr ? std::nullopt : ring->Dek(epoch);
  if (!data_key) {
    const std::string key =
        epoch == 0 ? "an active data key" : "the data key of epoch " + std::to_string(epoch);
    return Status(StatusCode::kKeyUnknownEpoch,
                  "the database is encrypted, and needs " + key + "; add it to the node's keys");
  }
  StatusOr<HmacSha256> derivation = HmacSha256::Create(*data_key);
  RETURN_IF_ERROR(derivation.status());
  derivation->Update(BytesOf(kKeyLabel));
  derivation->Update(salt_);
  StatusOr<Sha256Digest> key = derivation->Finish();
  RETURN_IF_ERROR(key.status());
  StatusOr<AesGcm> cipher = AesGcm::Create(*key);
  ZeroSecret(*key);
  RETURN_IF_ERROR(cipher.status());
  return &ciphers_.emplace(epoch, std::move(*cipher)).first->second;
}

}  // namespace clustor
