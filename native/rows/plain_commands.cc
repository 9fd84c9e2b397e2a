#include "rows/plain_commands.h"

#include <bit>
#include <cstring>
#include <optional>

#include "base/coding.h"
#include "rows/key_text.h"

namespace clustor {
namespace {

constexpr size_t kValueBytesMax = 4096;
constexpr size_t kChangeHeadBytes = 14;
constexpr size_t kChangeOverheadBytes = 64;
constexpr uint32_t kDeletedMark = UINT32_MAX;

struct Command {
  std::string_view key;
  std::string_view value;
  bool is_put = false;
};

// Reads MessagePack from the front of its bytes.
class Reader {
 public:
  explicit Reader(std::string_view bytes) : rest_(bytes) {}

  // Whether all bytes were read, and none was missing.
  bool is_complete() const { return !is_short_ && rest_.empty(); }

  std::string_view Take(size_t count) {
    is_short_ = is_short_ || count > rest_.size();
    const std::string_view taken = rest_.substr(0, count);
    rest_.remove_prefix(taken.size());
    return taken;
  }

  size_t Integer(size_t width) {
    size_t value = 0;
    for (const char byte : Take(width)) value = (value << 8) | static_cast<uint8_t>(byte);
    return value;
  }

 private:
  std::string_view rest_;
  bool is_short_ = false;
};

// [1, key, value] or [2, key].
std::optional<Command> Decode(std::string_view payload) {
  Reader reader(payload);
  Command command;
  const size_t array_and_tag = reader.Integer(2);
  command.is_put = array_and_tag == 0x9301;
  if (!command.is_put && array_and_tag != 0x9202) return std::nullopt;
  const size_t key_type = reader.Integer(1);
  if (key_type != 0xd9 && (key_type & 0xe0) != 0xa0) return std::nullopt;
  command.key = reader.Take(key_type == 0xd9 ? reader.Integer(1) : key_type & 0x1f);
  if (command.is_put) {
    const size_t value_type = reader.Integer(1);
    if (value_type != 0xc4 && value_type != 0xc5) return std::nullopt;
    command.value = reader.Take(reader.Integer(value_type == 0xc4 ? 1 : 2));
  }
  const bool is_plain = command.value.size() <= kValueBytesMax && IsAscii(command.key);
  if (!reader.is_complete() || !is_plain) return std::nullopt;
  return command;
}

// Returns false when the chunk is full.
bool AddChange(const Command& command, uint64_t version, ChangeChunk* chunk) {
  const size_t capacity = chunk->buffer.size();
  const size_t content_bytes = 2 * command.key.size() + command.value.size();
  const size_t end = chunk->end + kChangeHeadBytes + content_bytes;
  if (end > capacity || chunk->counted_bytes >= capacity) return false;
  std::byte* to = chunk->buffer.data() + chunk->end;
  StoreLittle(to, static_cast<double>(version));
  Store16(to + 8, static_cast<uint16_t>(command.key.size()));
  Store32(to + 10, command.is_put ? static_cast<uint32_t>(command.value.size()) : kDeletedMark);
  to += kChangeHeadBytes;
  for (const char unit : command.key) {
    Store16(to, static_cast<uint16_t>(unit));
    to += 2;
  }
  if (!command.value.empty()) std::memcpy(to, command.value.data(), command.value.size());
  chunk->end = end;
  chunk->counted_bytes += kChangeOverheadBytes + content_bytes;
  chunk->last_version = version;
  return true;
}

std::byte* WriteTyped(std::byte* to, uint8_t type, uint64_t value, int width) {
  *to++ = std::byte{type};
  for (int shift = 8 * (width - 1); shift >= 0; shift -= 8) {
    *to++ = static_cast<std::byte>(value >> shift);
  }
  return to;
}

// As writePosition of src/key-value/plain-writer.ts.
std::byte* WritePosition(std::byte* to, uint64_t value) {
  if (value < 0x80) return WriteTyped(to, static_cast<uint8_t>(value), 0, 0);
  if (value <= UINT8_MAX) return WriteTyped(to, 0xcc, value, 1);
  if (value <= UINT16_MAX) return WriteTyped(to, 0xcd, value, 2);
  if (value <= UINT32_MAX) return WriteTyped(to, 0xce, value, 4);
  return WriteTyped(to, 0xcb, std::bit_cast<uint64_t>(static_cast<double>(value)), 8);
}

}  // namespace

PlainOutcome ApplyPlainCommand(std::string_view payload, uint64_t version, RowTree* tree,
                               ChangeChunk* chunk, std::byte** result) {
  const std::optional<Command> command = Decode(payload);
  if (!command) return PlainOutcome::kNotPlain;
  RowTree::Cursor at = tree->Seek(command->key);
  const Row* row = at.row();
  if (row != nullptr && row->is_leased) return PlainOutcome::kNotPlain;
  const uint64_t previous_version = row == nullptr ? 0 : row->version;
  if (command->is_put || row != nullptr) {
    if (!AddChange(*command, version, chunk)) return PlainOutcome::kChunkFull;
    if (command->is_put) {
      tree->Put(&at, command->value, version);
    } else {
      tree->Erase(&at);
    }
  }
  // [done, previous version, version]
  std::byte* to = WritePosition(WriteTyped(*result, 0x93, 0, 1), previous_version);
  *result = WritePosition(to, command->is_put ? version : 0);
  return PlainOutcome::kApplied;
}

}  // namespace clustor
