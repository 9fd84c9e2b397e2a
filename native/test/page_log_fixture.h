// Replicas of a database whose log carries pages, and writes that resemble those of SQLite.
#pragma once

#include "page_fixture.h"
#include "pages/page_log.h"

namespace clustor::test {

using Changes = std::vector<std::byte>;
using Random = std::mt19937_64;
using ViewKind = PageStore::View::Kind;

// A few runs become random bytes or zeros, or are copied from elsewhere in the page.
inline void Edit(Page bytes, Random* random) {
  for (uint64_t count = (*random)() % 5; count > 0; --count) {
    const size_t length = 1 + (*random)() % ((*random)() % 2 == 0 ? 16 : bytes.size());
    const auto place = [&] { return &bytes[(*random)() % (bytes.size() - length + 1)]; };
    std::byte* const to = place();
    const uint64_t kind = (*random)() % 4;
    if (kind == 0) std::memset(to, 0, length);
    if (kind == 1) std::memmove(to, place(), length);
    for (size_t at = 0; kind > 1 && at < length; at += sizeof(uint64_t)) {
      const uint64_t word = (*random)();
      std::memcpy(to + at, &word, std::min(sizeof(word), length - at));
    }
  }
}

// As Change, with edits. Like SQLite, it counts the transaction in the header.
template <typename Writer>
Status EditPages(Writer* view, Database* model, size_t page_count, Random* random) {
  const size_t old_bytes = model->size();
  model->resize(page_count * kDatabasePageBytes);
  for (size_t offset = 0; offset < model->size(); offset += kDatabasePageBytes) {
    const bool is_new_end = offset >= old_bytes && offset + kDatabasePageBytes == model->size();
    if (offset > 0 && !is_new_end && (*random)() % 3 != 0) continue;
    const Page page = Page(*model).subspan(offset, kDatabasePageBytes);
    Edit(WithoutSeal(page).subspan(offset == 0 ? kDatabaseHeaderBytes : 0), random);
    if (offset == 0) {
      std::memcpy(page.data(), "SQLite format 3\0\4\0\1\1\40", 21);
      StoreBig32(&page[24], LoadBig32(&page[24]) + 1);
      StoreBig32(&page[28], static_cast<uint32_t>(page_count));
    }
    RETURN_IF_ERROR(view->WriteAt(offset, page));
  }
  view->Truncate(model->size());
  return Status::Ok();
}

inline uint64_t ChecksumOf(const Database& database) {
  uint64_t sum = 0;
  for (uint32_t number = 0; number < database.size() / kDatabasePageBytes; ++number) {
    sum += PageHash(number, {&database[number * kDatabasePageBytes], kDatabasePageBytes});
  }
  return sum;
}

// Empty for 0, which stands for a log that carries statements.
inline std::vector<std::byte> PositionOf(uint32_t index) {
  std::vector<std::byte> bytes(index == 0 ? 0 : sizeof(index));
  if (index != 0) StoreBig32(bytes.data(), index);
  return bytes;
}

struct Replica {
  explicit Replica(std::shared_ptr<PageStore> opened) : store(std::move(opened)), log(store) {}

  // One transaction of the running call.
  Status Write(Database* model, size_t page_count, Random* random) {
    PageStore::View view(store, ViewKind::kAhead);
    if (!view.BeginWrite()) return Status(StatusCode::kLocked, "there is another writer");
    RETURN_IF_ERROR(EditPages(&view, model, page_count, random));
    view.Commit();
    return Status::Ok();
  }

  // Appends a piece. Returns whether it was the last.
  StatusOr<bool> EncodePiece(size_t bytes_max, Changes* changes) {
    Changes room(bytes_max);
    const StatusOr<PageLog::Piece> piece = log.Encode(room);
    RETURN_IF_ERROR(piece.status());
    room.resize(piece->byte_count);
    changes->insert(changes->end(), room.begin(), room.end());
    return piece->is_last;
  }

  StatusOr<Changes> Encode() {
    for (Changes changes;;) {
      const StatusOr<bool> is_last = EncodePiece(4096, &changes);
      RETURN_IF_ERROR(is_last.status());
      if (*is_last) return changes;
    }
  }

  // Makes a layer of one transaction, and encodes it.
  StatusOr<Changes> Propose(Database* model, size_t page_count, Random* random) {
    const bool is_whole = !log.NewestChecksum();
    RETURN_IF_ERROR(Write(model, page_count, random));
    log.KeepCall();
    log.Cut(is_whole);
    return Encode();
  }

  Status Stage(ConstPage changes, size_t piece_bytes = SIZE_MAX) {
    for (size_t at = 0; at < changes.size(); at += piece_bytes) {
      const size_t count = std::min(piece_bytes, changes.size() - at);
      RETURN_IF_ERROR(log.Stage(changes.subspan(at, count), at == 0));
    }
    return Status::Ok();
  }

  Status Apply(ConstPage changes, uint32_t index) {
    RETURN_IF_ERROR(Stage(changes));
    return log.Publish(PositionOf(index));
  }

  bool Shows(const Database& expected, ViewKind kind = ViewKind::kCommitted) const {
    PageStore::View view(store, kind);
    return test::Shows(&view, expected);
  }

  bool IsAt(const Database& expected, uint32_t index) const {
    const LogPosition position = store->status().position;
    return Shows(expected) && position.bytes == PositionOf(index) &&
           (index == 0 || position.checksum == ChecksumOf(expected));
  }

  const std::shared_ptr<PageStore> store;
  PageLog log;
};

}  // namespace clustor::test
