#include "wal/format/metadata.h"

#include <algorithm>

#include "base/coding.h"
#include "wal/format/format.h"

namespace clustor {

size_t MetadataFrameBytes(const LogMetadata& metadata) {
  return kFrameHeaderBytes + kMetadataHeadBytes + metadata.values.size() + kFrameTrailerBytes;
}

size_t EncodeMetadataFrame(std::byte* to, const LogMetadata& metadata) {
  std::byte* body = to + kFrameHeaderBytes;
  body[0] = static_cast<std::byte>(StateRecordType::kMetadata);
  Store64(body + 1, metadata.first_index);
  Store64(body + 9, metadata.previous_term);
  std::copy(metadata.values.begin(), metadata.values.end(), body + kMetadataHeadBytes);
  return FinishStateFrame(to, static_cast<uint32_t>(kMetadataHeadBytes + metadata.values.size()));
}

bool IsMetadataBody(std::span<const std::byte> body) {
  return !body.empty() && body[0] == static_cast<std::byte>(StateRecordType::kMetadata);
}

bool IsPossible(const LogMetadata& metadata, uint64_t last_index) {
  return metadata.first_index >= 1 && metadata.first_index <= last_index + 1 &&
         metadata.previous_term <= kPositionMax &&
         metadata.values.size() <= kMetadataValuesBytesMax;
}

std::optional<LogMetadata> DecodeMetadata(std::span<const std::byte> body) {
  if (!IsMetadataBody(body) || body.size() < kMetadataHeadBytes) return std::nullopt;
  const std::span<const std::byte> values = body.subspan(kMetadataHeadBytes);
  return LogMetadata{
      Load64(body.data() + 1), Load64(body.data() + 9), {values.begin(), values.end()}};
}

}  // namespace clustor
