#include "os/library.h"
#include "os/windows_api.h"

namespace clustor {

void* OwnProcess() { return GetModuleHandleW(nullptr); }

// Beside the program, or in System32.
void* OpenLibrary(const char* name) {
  return LoadLibraryExA(name, nullptr, LOAD_LIBRARY_SEARCH_DEFAULT_DIRS);
}

void KeepOwnLibraryLoaded() {
  HMODULE module;
  GetModuleHandleExW(GET_MODULE_HANDLE_EX_FLAG_FROM_ADDRESS | GET_MODULE_HANDLE_EX_FLAG_PIN,
                     reinterpret_cast<LPCWSTR>(&KeepOwnLibraryLoaded), &module);
}

void* FindSymbol(void* library, const char* name) {
  return reinterpret_cast<void*>(GetProcAddress(static_cast<HMODULE>(library), name));
}

std::span<const char* const> CryptoLibraries() {
  static constexpr const char* kNames[] = {"libcrypto-3-x64.dll", "libcrypto-3-arm64.dll"};
  return kNames;
}

}  // namespace clustor
