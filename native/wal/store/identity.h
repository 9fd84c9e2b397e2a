// identity.json (docs/reference/data-directory.md): whose log a directory holds.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/status.h"
#include "os/env.h"
#include "wal/options.h"
#include "wal/store/paths.h"

namespace clustor {

// The formats have the same fields. The second says that the log may hold metadata records, and so
// keeps out the versions that do not know them.
enum class IdentityFormat : uint8_t { kPlain = 1, kWithMetadata = 2 };

std::string FormatIdentity(const LogIdentity& identity, uint64_t created_ms,
                           IdentityFormat format = IdentityFormat::kPlain);
// Accepts exactly the form of FormatIdentity. Errors: kFormatNewer, kLogCorrupt.
StatusOr<LogIdentity> ParseIdentity(std::string_view text);

// Reads and parses the file. Errors: as ParseIdentity, with path; kIo with ENOENT when missing.
StatusOr<LogIdentity> ReadIdentity(Env* env, const LogPaths& paths);
// Writes the file; durable on OK.
Status WriteIdentity(Env* env, const LogPaths& paths, const LogIdentity& identity);
// Gives the file the format kWithMetadata, unless it has it; durable on OK.
Status AllowMetadata(Env* env, const LogPaths& paths);

// OK when `there` is what was expected. Errors: kIdentityMismatch, naming both.
Status CheckIdentity(const LogIdentity& there, const LogIdentity& expected,
                     const std::string& path);

}  // namespace clustor
