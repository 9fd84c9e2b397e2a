#include "rows/key_text.h"

#include <cstdint>

namespace clustor {
namespace {

void AppendCodePoint(uint32_t code, std::string* to) {
  if (code < 0x80) {
    to->push_back(static_cast<char>(code));
    return;
  }
  const int trailing = code < 0x800 ? 1 : code < 0x10000 ? 2 : 3;
  to->push_back(static_cast<char>((0xff80u >> trailing) | (code >> (6 * trailing))));
  for (int shift = 6 * (trailing - 1); shift >= 0; shift -= 6) {
    to->push_back(static_cast<char>(0x80 | ((code >> shift) & 0x3f)));
  }
}

bool IsContinuation(char byte) { return (static_cast<uint8_t>(byte) & 0xc0) == 0x80; }
bool IsHighSurrogate(uint32_t unit) { return (unit & 0xfc00) == 0xd800; }
bool IsLowSurrogate(uint32_t unit) { return (unit & 0xfc00) == 0xdc00; }

}  // namespace

void EncodeKey(std::u16string_view text, std::string* key) {
  key->clear();
  for (const char16_t unit : text) AppendCodePoint(unit, key);
}

std::u16string DecodeKey(std::string_view key) {
  std::u16string text;
  for (const char each : key) {
    const auto byte = static_cast<uint8_t>(each);
    if (IsContinuation(each)) {
      text.back() = static_cast<char16_t>((text.back() << 6) | (byte & 0x3f));
    } else {
      text.push_back(static_cast<char16_t>(byte < 0x80 ? byte : byte & 0x1f));
    }
  }
  return text;
}

size_t CodeUnitCount(std::string_view key) {
  size_t count = 0;
  for (const char byte : key) count += IsContinuation(byte) ? 0 : 1;
  return count;
}

void AppendUtf8(std::string_view key, std::string* to) {
  if (IsAscii(key)) {
    to->append(key);
    return;
  }
  const std::u16string text = DecodeKey(key);
  for (size_t at = 0; at < text.size(); ++at) {
    uint32_t code = text[at];
    if (IsHighSurrogate(code) && at + 1 < text.size() && IsLowSurrogate(text[at + 1])) {
      code = 0x10000 + ((code & 0x3ff) << 10) + (text[++at] & 0x3ff);
    } else if (IsHighSurrogate(code) || IsLowSurrogate(code)) {
      code = 0xfffd;
    }
    AppendCodePoint(code, to);
  }
}

bool IsAscii(std::string_view text) {
  uint8_t bits = 0;
  for (const char byte : text) bits |= static_cast<uint8_t>(byte);
  return bits < 0x80;
}

}  // namespace clustor
