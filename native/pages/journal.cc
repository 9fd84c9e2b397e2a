#include "pages/journal.h"

#include <array>
#include <bit>
#include <cstring>
#include <optional>
#include <utility>

#include "base/coding.h"
#include "base/planted_bug.h"

namespace clustor {
namespace {

constexpr uint64_t kPendingByte = kLockByteOffset;
constexpr uint64_t kReservedByte = kLockByteOffset + 1;
constexpr uint64_t kSharedFirst = kLockByteOffset + 2;
constexpr uint64_t kSharedBytes = 510;

constexpr uint32_t kJournalMagic[] = {0xd9d505f9, 0x20a163d7};
// The header has a sector of its own, so that writing it cannot tear a record.
constexpr uint32_t kSectorBytes = 4096;
// A record is a page between its number and its checksum.
constexpr size_t kRecordFrameBytes = 8;

struct Header {
  uint32_t record_count;
  uint32_t nonce;
  uint32_t page_count;
  uint32_t sector_bytes;
  uint32_t page_bytes;
};

uint32_t RecordChecksum(uint32_t nonce, ConstPage page) {
  constexpr ptrdiff_t kStride = 200;
  for (ptrdiff_t at = std::ssize(page) - kStride; at > 0; at -= kStride) {
    nonce += static_cast<uint8_t>(page[at]);
  }
  return nonce;
}

Status SyncUnless(PlantedBug bug, File* file) {
  return IsPlanted(bug) ? Status::Ok() : SyncOnce(file);
}

Status InUse(const std::string& path) {
  StatusDetails details;
  details.message = path + " is locked by another program; close it there";
  details.path = path;
  return Status(StatusCode::kLocked, std::move(details));
}

// Nothing if there is no valid header at the offset.
StatusOr<std::optional<Header>> ReadHeader(File* journal, uint64_t offset) {
  std::array<std::byte, 28> bytes{};
  RETURN_IF_ERROR(journal->ReadAt(offset, bytes).status());
  const auto word = [&](size_t position) { return LoadBig32(&bytes[4 * position]); };
  const Header header{word(2), word(3), word(4), word(5), word(6)};
  const auto is_size = [](uint32_t value, uint32_t min) {
    return value >= min && value <= kPageBytesMax && std::has_single_bit(value);
  };
  const bool is_valid = word(0) == kJournalMagic[0] && word(1) == kJournalMagic[1] &&
                        is_size(header.sector_bytes, 32) && is_size(header.page_bytes, 512);
  return is_valid ? std::optional(header) : std::nullopt;
}

// A journal of SQLite may have several headers. It ends at the first invalid record.
Status PlayBack(File* journal, const Header& first, const LockedFile& database) {
  std::vector<std::byte> record(first.page_bytes + kRecordFrameBytes);
  const ConstPage page = ConstPage(record).subspan(4, first.page_bytes);
  uint64_t offset = 0;
  for (std::optional<Header> header = first; header;) {
    offset += first.sector_bytes;
    for (uint32_t count = 0; count < header->record_count; ++count, offset += record.size()) {
      const StatusOr<size_t> bytes = journal->ReadAt(offset, record);
      RETURN_IF_ERROR(bytes.status());
      const uint32_t number = LoadBig32(record.data());
      const uint32_t checksum = LoadBig32(page.data() + page.size());
      if (*bytes < record.size() || number == 0) return Status::Ok();
      if (checksum != RecordChecksum(header->nonce, page)) return Status::Ok();
      if (number > first.page_count) continue;
      RETURN_IF_ERROR(database.get()->WriteAt(uint64_t{number - 1} * page.size(), page));
    }
    offset = AlignUp(offset, first.sector_bytes);
    const StatusOr<std::optional<Header>> next = ReadHeader(journal, offset);
    RETURN_IF_ERROR(next.status());
    header = *next;
  }
  return Status::Ok();
}

}  // namespace

std::string DirectoryOf(const std::string& path) {
#if defined(_WIN32)
  const size_t separator = path.find_last_of("/\\");
#else
  const size_t separator = path.find_last_of('/');
#endif
  return separator == std::string::npos ? "." : path.substr(0, separator);
}

Status SyncOnce(File* file) {
  const Status status = file->SyncData();
  return status.IsShortage() ? Status(StatusCode::kIo, status.details()) : status;
}

StatusOr<std::shared_ptr<LockedFile>> LockedFile::Open(Env* env, const std::string& path) {
  const StatusOr<bool> exists = env->FileExists(path);
  RETURN_IF_ERROR(exists.status());
  StatusOr<std::unique_ptr<File>> file =
      env->OpenFile(path, *exists ? OpenMode::kReadWrite : OpenMode::kCreate);
  RETURN_IF_ERROR(file.status());
  const StatusOr<bool> is_taken = (*file)->TryLock(kReservedByte, 1);
  RETURN_IF_ERROR(is_taken.status());
  if (!*is_taken) return InUse(path);
  return std::make_shared<LockedFile>(std::move(*file));
}

// Closing is not enough: a process that is being spawned has a copy of the descriptor.
LockedFile::~LockedFile() {
  AdmitReaders();
  file_->Unlock(kReservedByte, 1);
}

Status LockedFile::ReadAt(uint64_t offset, std::span<std::byte> into) const {
  const StatusOr<size_t> bytes = file_->ReadAt(offset, into);
  if (bytes.ok()) std::memset(into.data() + *bytes, 0, into.size() - *bytes);
  return bytes.status();
}

void LockedFile::Prefetch(std::span<const uint32_t> ascending, uint64_t page_bytes) const {
  // A few reads are not worth the calls, and a short gap costs less than another request.
  constexpr size_t kPageCountMin = 4;
  constexpr uint32_t kDistanceMax = 4;
  if (ascending.size() < kPageCountMin) return;
  for (auto next = ascending.begin(); next != ascending.end();) {
    const uint32_t first = *next;
    uint32_t last = first;
    while (next != ascending.end() && *next - last <= kDistanceMax) last = *next++;
    file_->Prefetch(first * page_bytes, (last - first + 1) * page_bytes);
  }
}

StatusOr<bool> LockedFile::ExcludeReaders() {
  if (has_exclusive_lock_) return true;
  if (!has_pending_lock_) {
    const StatusOr<bool> is_taken = file_->TryLock(kPendingByte, 1);
    if (!is_taken.ok() || !*is_taken) return is_taken;
    has_pending_lock_ = true;
  }
  const StatusOr<bool> is_taken = file_->TryLock(kSharedFirst, kSharedBytes);
  has_exclusive_lock_ = is_taken.ok() && *is_taken;
  return is_taken;
}

void LockedFile::AdmitReaders() {
  if (std::exchange(has_exclusive_lock_, false)) file_->Unlock(kSharedFirst, kSharedBytes);
  if (std::exchange(has_pending_lock_, false)) file_->Unlock(kPendingByte, 1);
}

StatusOr<JournalWriter> JournalWriter::Create(Env* env, const std::string& database,
                                              uint32_t page_bytes, uint32_t page_count) {
  std::array<std::byte, 4> nonce;
  RETURN_IF_ERROR(env->RandomBytes(nonce));
  StatusOr<std::unique_ptr<File>> file = env->OpenFile(JournalOf(database), OpenMode::kTruncate);
  RETURN_IF_ERROR(file.status());
  if (!IsPlanted(PlantedBug::kSkipJournalNameSync)) {
    RETURN_IF_ERROR(env->SyncDirectory(DirectoryOf(database)));
  }
  JournalWriter writer;
  writer.file_ = std::move(*file);
  // The header's sector is written with the first records, so that Activate needs no space.
  writer.records_.resize(kSectorBytes);
  writer.nonce_ = Load32(nonce.data());
  writer.page_bytes_ = page_bytes;
  writer.page_count_ = page_count;
  return writer;
}

void JournalWriter::Add(uint32_t number, ConstPage page) {
  if (!header_offset_) {
    // A torn write must not reach the last sector of the active segment.
    header_offset_ = end_ = AlignUp(end_, kSectorBytes);
    records_.resize(kSectorBytes);
    record_count_ = 0;
  }
  const size_t start = records_.size();
  records_.resize(start + page.size() + kRecordFrameBytes);
  StoreBig32(&records_[start], number + 1);
  std::memcpy(&records_[start + 4], page.data(), page.size());
  StoreBig32(&records_[start + 4 + page.size()], RecordChecksum(nonce_, page));
  ++record_count_;
}

Status JournalWriter::Sync() {
  if (records_.empty()) return Status::Ok();
  RETURN_IF_ERROR(file_->WriteAt(end_, records_));
  end_ += records_.size();
  records_.clear();
  return SyncUnless(PlantedBug::kSkipOldPagesSync, file_.get());
}

Status JournalWriter::Activate() {
  if (!header_offset_) return Status::Ok();
  const uint32_t words[] = {kJournalMagic[0], kJournalMagic[1], record_count_, nonce_,
                            page_count_,      kSectorBytes,     page_bytes_};
  std::array<std::byte, sizeof(words)> header;
  for (size_t i = 0; i < std::size(words); ++i) StoreBig32(&header[4 * i], words[i]);
  RETURN_IF_ERROR(file_->WriteAt(*header_offset_, header));
  header_offset_.reset();
  return SyncUnless(PlantedBug::kSkipJournalHeaderSync, file_.get());
}

Status JournalWriter::Deactivate() {
  RETURN_IF_ERROR(file_->WriteAt(0, std::array<std::byte, 28>{}));
  RETURN_IF_ERROR(SyncUnless(PlantedBug::kSkipCommitSync, file_.get()));
  // The old pages may hold deleted rows.
  return file_->Truncate(0);
}

Status RecoverDatabase(Env* env, const std::string& path) {
  const StatusOr<bool> has_journal = env->FileExists(JournalOf(path));
  if (!has_journal.ok() || !*has_journal) return has_journal.status();
  const StatusOr<std::shared_ptr<LockedFile>> opened = LockedFile::Open(env, path);
  RETURN_IF_ERROR(opened.status());
  LockedFile& database = **opened;
  StatusOr<std::unique_ptr<File>> journal = env->OpenFile(JournalOf(path), OpenMode::kReadWrite);
  RETURN_IF_ERROR(journal.status());
  const StatusOr<std::optional<Header>> header = ReadHeader(journal->get(), 0);
  RETURN_IF_ERROR(header.status());
  const StatusOr<uint64_t> bytes = database.get()->Bytes();
  RETURN_IF_ERROR(bytes.status());
  // Beside an empty file, a journal is left over from a database that was deleted.
  if (header->has_value() && *bytes > 0) {
    const StatusOr<bool> is_alone = database.ExcludeReaders();
    RETURN_IF_ERROR(is_alone.status());
    if (!*is_alone) return InUse(path);
    // A killed process may have left the header unsynced.
    RETURN_IF_ERROR((*journal)->SyncData());
    RETURN_IF_ERROR(PlayBack(journal->get(), **header, database));
    RETURN_IF_ERROR(
        database.get()->Truncate(uint64_t{(*header)->page_count} * (*header)->page_bytes));
    RETURN_IF_ERROR(database.get()->SyncData());
  }
  journal->reset();
  RETURN_IF_ERROR(env->RemoveFile(JournalOf(path)));
  return env->SyncDirectory(DirectoryOf(path));
}

}  // namespace clustor
