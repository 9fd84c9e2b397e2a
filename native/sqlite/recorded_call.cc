#include "sqlite/recorded_call.h"

#include <bit>
#include <cstring>

namespace clustor {
namespace {

using Bytes = std::span<const std::byte>;

constexpr std::byte kDatabaseFormat{3};
constexpr size_t kHeaderBytes = 23;
constexpr size_t kTimeBytes = 6;
// Name, base, reply and effects; then for each write its token count, statement, outcome and check.
constexpr uint32_t kCallTokens = 4;
constexpr uint32_t kWriteTokens = 3;

// The tags of src/machine/codec/tokens.ts.
constexpr double kNegativeZeroTag = 1;
constexpr double kBigIntTag = 2;
constexpr double kBufferTag = 12;
constexpr double kUint8ArrayTag = 13;

// One item of MessagePack. The number of a list is its length; its items follow.
struct Token {
  enum class Type : uint8_t { kInvalid, kNull, kNumber, kText, kBytes, kList };

  Type type = Type::kInvalid;
  double number = 0;
  Bytes bytes = {};

  bool IsList(double length) const { return type == Type::kList && number == length; }
  bool IsNumber(double value) const { return type == Type::kNumber && number == value; }
  std::optional<uint32_t> AsCount() const {
    if (type != Type::kNumber || !(number >= 0 && number <= UINT32_MAX)) return std::nullopt;
    const auto whole = static_cast<uint32_t>(number);
    return whole == number ? std::optional(whole) : std::nullopt;
  }
};

class TokenReader {
 public:
  explicit TokenReader(Bytes bytes) : rest_(bytes) {}

  bool is_at_end() const { return rest_.empty(); }

  Token Next() {
    const Token token = Decode(static_cast<uint8_t>(Take(1)));
    return is_cut_ ? Token{} : token;
  }

 private:
  Token Decode(uint8_t head) {
    if (head < 0x80 || head >= 0xe0) return Number(static_cast<int8_t>(head));
    if (head >= 0x90 && head <= 0x9f) return {Token::Type::kList, static_cast<double>(head & 15)};
    if (head >= 0xa0 && head <= 0xbf) return Contents(Token::Type::kText, head & 31);
    if (head >= 0xc4 && head <= 0xc6)
      return Contents(Token::Type::kBytes, Take(1 << (head - 0xc4)));
    if (head >= 0xcc && head <= 0xce) return Number(static_cast<double>(Take(1 << (head - 0xcc))));
    if (head >= 0xd9 && head <= 0xdb) return Contents(Token::Type::kText, Take(1 << (head - 0xd9)));
    switch (head) {
      case 0xc0:
        return {Token::Type::kNull};
      case 0xcb:
        return Number(std::bit_cast<double>(Take(8)));
      case 0xd0:
        return Number(static_cast<int8_t>(Take(1)));
      case 0xd1:
        return Number(static_cast<int16_t>(Take(2)));
      case 0xd2:
        return Number(static_cast<int32_t>(Take(4)));
      case 0xdc:
        return {Token::Type::kList, static_cast<double>(Take(2))};
      case 0xdd:
        return {Token::Type::kList, static_cast<double>(Take(4))};
      default:
        return {};
    }
  }

  static Token Number(double value) { return {Token::Type::kNumber, value}; }

  Token Contents(Token::Type type, uint64_t count) { return {type, 0, TakeBytes(count)}; }

  Bytes TakeBytes(uint64_t count) {
    is_cut_ = is_cut_ || count > rest_.size();
    const Bytes taken = rest_.first(is_cut_ ? 0 : static_cast<size_t>(count));
    rest_ = rest_.subspan(taken.size());
    return taken;
  }

  // A big-endian integer.
  uint64_t Take(int width) {
    uint64_t value = 0;
    for (const std::byte each : TakeBytes(static_cast<uint64_t>(width))) {
      value = value << 8 | static_cast<uint8_t>(each);
    }
    return value;
  }

  Bytes rest_;
  bool is_cut_ = false;
};

// Hexadecimal digits, after a sign if it is negative.
std::optional<SqlValue> ParseBigInt(Bytes text) {
  const bool is_negative = !text.empty() && text[0] == std::byte{'-'};
  const Bytes digits = text.subspan(is_negative ? 1 : 0);
  if (digits.empty() || digits.size() > 16) return std::nullopt;
  uint64_t magnitude = 0;
  for (const std::byte each : digits) {
    const auto digit = static_cast<char>(each);
    const bool is_decimal = digit >= '0' && digit <= '9';
    if (!is_decimal && (digit < 'a' || digit > 'f')) return std::nullopt;
    magnitude = magnitude << 4 | static_cast<uint64_t>(is_decimal ? digit - '0' : digit - 'a' + 10);
  }
  if (magnitude > uint64_t{INT64_MAX} + (is_negative ? 1 : 0)) return std::nullopt;
  const auto integer = static_cast<int64_t>(is_negative ? 0 - magnitude : magnitude);
  return SqlValue{.type = SqlValue::Type::kInteger, .integer = integer};
}

// A list of tokens of its own: the marker with the byte count, and one piece unless that is 0.
std::optional<SqlValue> ParseBlob(Bytes packed) {
  TokenReader reader(packed);
  const Token list = reader.Next();
  if (!reader.Next().IsList(2)) return std::nullopt;
  const Token tag = reader.Next();
  const std::optional<uint32_t> count = reader.Next().AsCount();
  if (!count || !(tag.IsNumber(kBufferTag) || tag.IsNumber(kUint8ArrayTag))) return std::nullopt;
  const Token piece = *count == 0 ? Token{Token::Type::kBytes, 0, packed.first(0)} : reader.Next();
  const bool is_whole = piece.type == Token::Type::kBytes && piece.bytes.size() == *count;
  if (!is_whole || !list.IsList(*count == 0 ? 1 : 2) || !reader.is_at_end()) return std::nullopt;
  return SqlValue{.type = SqlValue::Type::kBlob, .bytes = piece.bytes};
}

std::optional<SqlValue> ParseMarker(const Token& list, TokenReader* reader) {
  const Token tag = reader->Next();
  if (list.IsList(1) && tag.IsNumber(kNegativeZeroTag)) {
    return SqlValue{.type = SqlValue::Type::kReal, .real = -0.0};
  }
  if (!list.IsList(2) || !tag.IsNumber(kBigIntTag)) return std::nullopt;
  const Token digits = reader->Next();
  return digits.type == Token::Type::kText ? ParseBigInt(digits.bytes) : std::nullopt;
}

std::optional<SqlValue> ParseValue(TokenReader* reader) {
  const Token token = reader->Next();
  switch (token.type) {
    case Token::Type::kNull:
      return SqlValue{};
    // The drivers bind every number as a REAL.
    case Token::Type::kNumber:
      return SqlValue{.type = SqlValue::Type::kReal, .real = token.number};
    case Token::Type::kText:
      return SqlValue{.type = SqlValue::Type::kText, .bytes = token.bytes};
    case Token::Type::kBytes:
      return ParseBlob(token.bytes);
    case Token::Type::kList:
      return ParseMarker(token, reader);
    case Token::Type::kInvalid:
      break;
  }
  return std::nullopt;
}

// Returns how many tokens it has taken; 0 if it is not accepted.
uint64_t ParseWrite(TokenReader* reader, RecordedCall* call) {
  Token negated_count = reader->Next();
  negated_count.number = -negated_count.number;
  const std::optional<uint32_t> token_count = negated_count.AsCount();
  const std::optional<uint32_t> statement = reader->Next().AsCount();
  const std::optional<uint32_t> row_count = reader->Next().AsCount();
  const std::optional<uint32_t> check = reader->Next().AsCount();
  if (!token_count || *token_count < kWriteTokens || !statement || !row_count || !check) return 0;
  const uint32_t value_count = *token_count - kWriteTokens;
  const auto first_value = static_cast<uint32_t>(call->values.size());
  for (uint32_t i = 0; i < value_count; ++i) {
    const std::optional<SqlValue> value = ParseValue(reader);
    if (!value) return 0;
    call->values.push_back(*value);
  }
  call->writes.push_back({*statement, *row_count, *check, first_value, value_count});
  return uint64_t{1} + *token_count;
}

}  // namespace

bool ParseRecordedCall(Bytes entry, RecordedCall* call) {
  if (entry.size() <= kHeaderBytes || entry[0] != kDatabaseFormat) return false;
  TokenReader reader(entry.subspan(kHeaderBytes));
  const Token list = reader.Next();
  const Token name = reader.Next();
  const Token base = reader.Next();
  const Token reply = reader.Next();
  const Token effects = reader.Next();
  const bool has_effects = effects.type == Token::Type::kBytes && !effects.bytes.empty();
  if (list.type != Token::Type::kList || name.type != Token::Type::kText ||
      base.type != Token::Type::kNumber || reply.type != Token::Type::kBytes ||
      (!has_effects && effects.type != Token::Type::kNull)) {
    return false;
  }
  call->time_ms = 0;
  std::memcpy(&call->time_ms, &entry[1], kTimeBytes);
  call->base = base.number;
  call->reply = reply.bytes;
  call->effects = has_effects ? effects.bytes : entry.first(0);
  call->writes.clear();
  call->values.clear();
  const auto token_count = static_cast<uint64_t>(list.number);
  uint64_t taken = kCallTokens;
  while (taken < token_count) {
    const uint64_t count = ParseWrite(&reader, call);
    if (count == 0) return false;
    taken += count;
  }
  return taken == token_count && reader.is_at_end();
}

}  // namespace clustor
