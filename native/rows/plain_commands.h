// Applies the most frequent commands of the key-value machine: a put or delete as clients encode
// it, with an ASCII key of at most 255 bytes that has no lease, and a value of at most 4 KiB.
// src/key-value/store.ts applies all others, and would give these the same results.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

#include "rows/row_tree.h"

namespace clustor {

// The longest result of a plain command.
inline constexpr size_t kPlainResultBytesMax = 20;

// A chunk of the change log. src/key-value/change-chunk.ts has its layout.
struct ChangeChunk {
  std::span<std::byte> buffer;
  size_t end = 0;
  // What its changes count as in the limits of the change log.
  size_t counted_bytes = 0;
  uint64_t last_version = 0;
};

enum class PlainOutcome { kApplied, kNotPlain, kChunkFull };

// Changes nothing unless it returns kApplied. Then it has written the result at `*result`, and
// advanced that pointer. REQUIRES: room for kPlainResultBytesMax there; chunk->end in its buffer.
PlainOutcome ApplyPlainCommand(std::string_view payload, uint64_t version, RowTree* tree,
                               ChangeChunk* chunk, std::byte** result);

}  // namespace clustor
