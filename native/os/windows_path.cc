#include "os/windows_path.h"

#include "os/windows_api.h"

namespace clustor {

namespace {

// CreateDirectoryW keeps room for a file name of twelve characters.
constexpr size_t kShortPathCharactersMax = MAX_PATH - 13;

std::wstring Widen(const std::string& path) {
  const int bytes = static_cast<int>(path.size());
  const int wanted = MultiByteToWideChar(CP_UTF8, 0, path.data(), bytes, nullptr, 0);
  std::wstring wide(static_cast<size_t>(wanted), L'\0');
  MultiByteToWideChar(CP_UTF8, 0, path.data(), bytes, wide.data(), wanted);
  return wide;
}

// With backslashes, and without "." and "..". Unchanged if invalid: the call that uses it fails.
std::wstring FullPath(const std::wstring& path) {
  std::wstring full(GetFullPathNameW(path.c_str(), 0, nullptr, nullptr), L'\0');
  const DWORD count =
      GetFullPathNameW(path.c_str(), static_cast<DWORD>(full.size()), full.data(), nullptr);
  if (count == 0 || count >= full.size()) return path;
  full.resize(count);
  return full;
}

}  // namespace

std::wstring WidePath(const std::string& path) {
  std::wstring full = FullPath(Widen(path));
  const bool has_prefix = full.starts_with(LR"(\\?\)") || full.starts_with(LR"(\\.\)");
  if (full.size() <= kShortPathCharactersMax || has_prefix) return full;
  return full.starts_with(LR"(\\)") ? LR"(\\?\UNC)" + full.substr(1) : LR"(\\?\)" + full;
}

std::string ParentPath(const std::string& path) {
  std::wstring full = FullPath(Widen(path));
  while (full.ends_with(L'\\')) full.pop_back();
  const size_t slash = full.rfind(L'\\');
  return slash == std::wstring::npos ? "" : NarrowPath(full.substr(0, slash + 1).c_str());
}

std::string NarrowPath(const wchar_t* path) {
  const int wanted = WideCharToMultiByte(CP_UTF8, 0, path, -1, nullptr, 0, nullptr, nullptr);
  if (wanted <= 1) return "";
  std::string narrow(static_cast<size_t>(wanted), '\0');
  WideCharToMultiByte(CP_UTF8, 0, path, -1, narrow.data(), wanted, nullptr, nullptr);
  narrow.pop_back();
  return narrow;
}

}  // namespace clustor
