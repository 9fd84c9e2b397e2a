// Keys are stored in CESU-8: UTF-8 in which each UTF-16 code unit is encoded by itself. So memcmp
// orders them as JavaScript orders strings, and a range may end at half of a surrogate pair.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace clustor {

void EncodeKey(std::u16string_view text, std::string* key);

// The following REQUIRE a key that EncodeKey made; ASCII text is one.
std::u16string DecodeKey(std::string_view key);
// The length of the key as a JavaScript string.
size_t CodeUnitCount(std::string_view key);
// Appends the key in UTF-8. An unpaired surrogate becomes U+FFFD, as in Node.js.
void AppendUtf8(std::string_view key, std::string* to);

bool IsAscii(std::string_view text);

}  // namespace clustor
