#include "crypto/evp.h"

#include <atomic>
#include <string>

#include "os/library.h"

namespace clustor {

namespace {

struct Provider {
  EvpFunctions functions{};
  const char* name = nullptr;
};

// Relaxed: changed by tests of one thread.
std::atomic<int> g_hidden{0};

Provider Find() {
  Provider provider;
  if (ResolveEvp(FindSymbol, OwnProcess(), &provider.functions)) {
    provider.name = "process";
    return provider;
  }
  for (const char* name : CryptoLibraries()) {
    // Never closed: the functions are used until the process ends.
    void* const library = OpenLibrary(name);
    if (library == nullptr || !ResolveEvp(FindSymbol, library, &provider.functions)) continue;
    provider.name = name;
    return provider;
  }
  return provider;
}

const Provider& TheProvider() {
  static const Provider kProvider = Find();
  return kProvider;
}

template <typename Function>
bool Resolve(SymbolLookup lookup, void* library, const char* name, Function* function) {
  *function = reinterpret_cast<Function>(lookup(library, name));
  return *function != nullptr;
}

}  // namespace

bool ResolveEvp(SymbolLookup lookup, void* library, EvpFunctions* functions) {
  EvpFunctions* const f = functions;
  const auto get = [&](const char* name, auto* function) {
    return Resolve(lookup, library, name, function);
  };
  const bool all =
      get("EVP_sha256", &f->sha256) && get("EVP_aes_256_gcm", &f->aes_256_gcm) &&
      get("EVP_aes_256_ctr", &f->aes_256_ctr) && get("EVP_MD_CTX_new", &f->digest_new) &&
      get("EVP_MD_CTX_free", &f->digest_free) && get("EVP_MD_CTX_copy_ex", &f->digest_copy) &&
      get("EVP_DigestInit_ex", &f->digest_init) && get("EVP_DigestUpdate", &f->digest_update) &&
      get("EVP_DigestFinal_ex", &f->digest_final) && get("EVP_CIPHER_CTX_new", &f->cipher_new) &&
      get("EVP_CIPHER_CTX_free", &f->cipher_free) &&
      get("EVP_CIPHER_CTX_ctrl", &f->cipher_control) &&
      get("EVP_EncryptInit_ex", &f->encrypt_init) && get("EVP_EncryptUpdate", &f->encrypt_update) &&
      get("EVP_EncryptFinal_ex", &f->encrypt_final) &&
      get("EVP_DecryptInit_ex", &f->decrypt_init) && get("EVP_DecryptUpdate", &f->decrypt_update) &&
      get("EVP_DecryptFinal_ex", &f->decrypt_final);
  if (!all) *functions = {};
  return all;
}

const EvpFunctions* Evp() {
  if (g_hidden.load(std::memory_order_relaxed) != 0) return nullptr;
  const Provider& provider = TheProvider();
  return provider.name == nullptr ? nullptr : &provider.functions;
}

const EvpFunctions& EvpOfContexts() { return TheProvider().functions; }

const char* CryptoProvider() { return Evp() == nullptr ? nullptr : TheProvider().name; }

Status CryptoUnavailable(const char* purpose) {
  return Status(StatusCode::kCryptoUnavailable,
                std::string(purpose) + " needs OpenSSL 3: this process does not export it and " +
                    CryptoLibraries()[0] + " cannot be loaded");
}

Status CryptoFailed(const char* function) {
  return Status(StatusCode::kOutOfMemory, std::string(function) + " failed");
}

ScopedNoCrypto::ScopedNoCrypto() { g_hidden.fetch_add(1, std::memory_order_relaxed); }

ScopedNoCrypto::~ScopedNoCrypto() { g_hidden.fetch_sub(1, std::memory_order_relaxed); }

}  // namespace clustor
