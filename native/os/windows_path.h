#pragma once

#include <string>

namespace clustor {

// Paths are UTF-8 everywhere but at the calls of Windows. The result is absolute; a long one has
// the prefix that lifts the limit of 260 characters.
std::wstring WidePath(const std::string& path);
std::string NarrowPath(const wchar_t* path);
// The absolute path of the directory above; empty for the root of a drive.
std::string ParentPath(const std::string& path);

}  // namespace clustor
