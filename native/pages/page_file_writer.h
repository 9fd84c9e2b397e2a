// PageFileWriter: makes a sealed file of the bytes of a SQLite database whose pages have room for
// seals. Nothing unencrypted reaches the disk. One thread at a time.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/status.h"
#include "os/env.h"
#include "pages/page_format.h"

namespace clustor {

class PageFileWriter {
 public:
  // Without keys it writes checksums. The file must exist. It is only overwritten, and never ahead
  // of Append, so it may be the source of the bytes.
  static StatusOr<std::shared_ptr<PageFileWriter>> Open(Env* env, const std::string& path,
                                                        std::shared_ptr<const KeyHolder> keys);
  PageFileWriter(std::string path, std::unique_ptr<File> file, PageSealer sealer)
      : path_(std::move(path)), file_(std::move(file)), sealer_(std::move(sealer)) {}

  // The pieces may have any size. Errors: kInvalidArgument, a shortage, kIo.
  Status Append(std::span<const std::byte> bytes);
  // Syncs the file. Errors: kSnapshotCorrupt if pages are missing, a shortage, kIo.
  Status Finish();

 private:
  const std::string path_;
  const std::unique_ptr<File> file_;
  PageSealer sealer_;
  // Written last, because it has the sum of the other seals.
  std::vector<std::byte> first_page_;
  std::vector<std::byte> pending_;
  uint32_t page_count_ = 0;
  uint32_t seal_sum_ = 0;
  uint64_t unsynced_bytes_ = 0;
};

}  // namespace clustor
