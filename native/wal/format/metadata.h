// The metadata record: where a log begins, and the values of its owner
// (docs/reference/wal-format.md, "Metadata"). The newest record replaces all earlier ones.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>

#include "wal/types.h"

namespace clustor {

// In any form, a record of this size fits into the smallest segment and the smallest headroom.
inline constexpr size_t kMetadataValuesBytesMax = 16 << 10;
inline constexpr size_t kMetadataHeadBytes = 17;  // type, first index, previous term

size_t MetadataFrameBytes(const LogMetadata& metadata);
// Writes the frame at `to` and returns its bytes.
size_t EncodeMetadataFrame(std::byte* to, const LogMetadata& metadata);

// Whether the body of a state record has this type.
bool IsMetadataBody(std::span<const std::byte> body);
// Whether a log that ends at last_index can have this record.
bool IsPossible(const LogMetadata& metadata, uint64_t last_index);
// Nothing when the body is that of another record, or is cut off.
std::optional<LogMetadata> DecodeMetadata(std::span<const std::byte> body);

}  // namespace clustor
