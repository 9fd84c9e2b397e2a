// Finding functions at run time, in the program itself or in a shared library.
#pragma once

#include <span>

namespace clustor {

// The running program, for FindSymbol. May be null.
void* OwnProcess();
// Null when it cannot be loaded. Never looks in the working directory, and is never closed.
void* OpenLibrary(const char* name);
// The library that holds this function is never unloaded from now on.
void KeepOwnLibraryLoaded();
// Null when there is no such function.
void* FindSymbol(void* library, const char* name);
// Names of the libcrypto of OpenSSL 3 on this system, in the order to try them.
std::span<const char* const> CryptoLibraries();

}  // namespace clustor
