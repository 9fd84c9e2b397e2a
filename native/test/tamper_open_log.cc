#include "tamper_open_log.h"

#include <algorithm>
#include <functional>
#include <span>
#include <string>
#include <vector>

#include "key_fixture.h"
#include "log_fixture.h"
#include "tamper_layout.h"
#include "wal/format/block_chunks.h"
#include "wal/format/frame.h"

namespace clustor::test {

namespace {

constexpr uint64_t kEntryCount = 24;
constexpr size_t kPayloadBytes = 5'001;
constexpr uint64_t kFrameBytes = FrameBytes(kPayloadBytes);
constexpr uint64_t kFramesPerChunk = kChunkBytesMin / kFrameBytes + 1;
constexpr uint64_t kFramesOffset = kSegmentHeaderBytes + kBlockHeaderBytes;

using Bytes = std::vector<std::byte>;

std::string PayloadOf(uint64_t index, char first) {
  return std::string(kPayloadBytes, static_cast<char>(first + index));
}

std::span<std::byte> FramesIn(Bytes* segment, uint64_t first_index, uint64_t count = 1) {
  return std::span(*segment).subspan(kFramesOffset + (first_index - 1) * kFrameBytes,
                                     count * kFrameBytes);
}

void XorFrame(std::span<std::byte> stored, uint64_t index, const std::string& payload) {
  Bytes frame(kFrameBytes);
  EncodeFrame(frame.data(), 1, index, 0, std::as_bytes(std::span(payload)));
  for (size_t at = 0; at < frame.size(); ++at) stored[at] ^= frame[at];
}

void Fill(LogFixture* log, char first) {
  std::vector<Entry> entries;
  for (uint64_t index = 1; index <= kEntryCount; ++index) {
    entries.push_back({1, 0, PayloadOf(index, first)});
  }
  CHECK(log->Open());
  CHECK_OK(log->Append(entries));
}

class OpenLogMatrix {
 public:
  OpenLogMatrix(bool is_forger, TamperResult* result) : is_forger_(is_forger), result_(result) {
    log_.options.segment_bytes_max = 256 << 10;
    if (is_forger) log_.options.keys = RingOf({1});
  }

  void Run();

 private:
  void TryFlips();
  void TryFrames();
  void Try(const std::string& part, const std::string& action,
           const std::function<void(Bytes*)>& change);
  TamperOutcome Judge();

  const bool is_forger_;
  TamperResult* const result_;
  LogFixture log_;
  Bytes original_;
};

// Backwards, so that no read continues in the frames that another has kept.
TamperOutcome OpenLogMatrix::Judge() {
  TamperOutcome outcome = TamperOutcome::kHarmless;
  for (uint64_t index = kEntryCount; index > 0; --index) {
    const StatusOr<FrameRead> read = log_.log->Read(index, index, 1);
    if (read.status().code() == StatusCode::kLogCorrupt) {
      outcome = TamperOutcome::kRefused;
    } else if (!read.ok() ||
               EntriesOf(*read) != std::vector<Entry>{{1, 0, PayloadOf(index, 'a')}}) {
      return TamperOutcome::kUndetected;
    }
  }
  return outcome;
}

void OpenLogMatrix::Try(const std::string& part, const std::string& action,
                        const std::function<void(Bytes*)>& change) {
  const std::string path = log_.SegmentPath(1);
  CHECK(log_.Reopen());
  CHECK_OK(log_.log->Read(kEntryCount, kEntryCount, 1).status());
  Bytes bytes = original_;
  change(&bytes);
  Files files = {{path, PagedBytes(bytes)}};
  if (is_forger_) ForgeChecksums(&files);
  log_.env->SetBytes(path, files.at(path).All());
  const char* const who = is_forger_ ? "forger" : "accident";
  Count({who, "segment of an open log, after a read", part, action}, Judge(), result_);
  log_.env->SetBytes(path, original_);
}

void OpenLogMatrix::TryFlips() {
  const auto flip = [&](const std::string& part, uint64_t at) {
    Try(part, "flip", [&](Bytes* bytes) { (*bytes)[at] ^= std::byte{4}; });
  };
  for (uint64_t at = 0; at < kBlockHeaderBytes; at += 8) {
    flip("block header", kSegmentHeaderBytes + at);
  }
  for (uint64_t frame = 0; frame < kEntryCount; ++frame) {
    flip("frames", kFramesOffset + frame * kFrameBytes);
    flip("frames", kFramesOffset + (frame + 1) * kFrameBytes - 1);
  }
  flip("end of the block", kFramesOffset + kEntryCount * kFrameBytes);
}

void OpenLogMatrix::TryFrames() {
  // Counter mode lets anybody who knows a frame turn it into another one with a valid CRC.
  for (uint64_t index = 1; index <= kEntryCount; ++index) {
    Try("frames", "rewrite one with its CRC", [&](Bytes* bytes) {
      XorFrame(FramesIn(bytes, index), index, PayloadOf(index, 'a'));
      XorFrame(FramesIn(bytes, index), index, PayloadOf(index, 'A'));
    });
  }
  Try("chunk", "swap", [](Bytes* bytes) {
    std::ranges::swap_ranges(FramesIn(bytes, 1, kFramesPerChunk),
                             FramesIn(bytes, 1 + kFramesPerChunk, kFramesPerChunk));
  });
  Try("chunk", "zero", [](Bytes* bytes) {
    std::ranges::fill(FramesIn(bytes, 1 + kFramesPerChunk, kFramesPerChunk), std::byte{0});
  });
}

void OpenLogMatrix::Run() {
  Fill(&log_, 'a');
  LogFixture other(log_.options);
  Fill(&other, 'A');
  if (CurrentTestFailed()) return;
  original_ = log_.env->Bytes(log_.SegmentPath(1));
  Bytes foreign = other.env->Bytes(other.SegmentPath(1));
  TryFlips();
  TryFrames();
  Try("frames", "graft from another log", [&](Bytes* bytes) {
    std::ranges::copy(FramesIn(&foreign, 1, kEntryCount), FramesIn(bytes, 1).begin());
  });
  Try("whole file", "graft from another log", [&](Bytes* bytes) { *bytes = foreign; });
  Try("whole file", "truncate",
      [](Bytes* bytes) { bytes->resize(kFramesOffset + kChunkBytesMin); });
}

}  // namespace

void TamperWithOpenLogs(TamperResult* result) {
  for (const bool is_forger : {false, true}) OpenLogMatrix(is_forger, result).Run();
}

}  // namespace clustor::test
