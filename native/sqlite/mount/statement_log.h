// StatementLog: what the mounted connections of this process have run, added up by name.
//
// An application's threads add to it, and the node's thread takes the sums from time to time. So
// recording wakes nobody, and the node sees the statement of a thread that is blocked. It holds no
// SQL, only the names that src/database/mount/statement-recorder.ts has made without values.
// Any thread may call any method.
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "os/mutex.h"

namespace clustor {

struct StatementName : std::enable_shared_from_this<StatementName> {
  StatementName(std::string given, bool writes) : text(std::move(given)), is_write(writes) {}

  const std::string text;
  const bool is_write;
};

// Of the connection that has had the write lock last. Each may be null.
struct HolderStatements {
  // It may still be running.
  std::shared_ptr<const StatementName> last;
  std::shared_ptr<const StatementName> last_write;
};

// One call of a driver's method.
struct TimedCall {
  // From StatementLog::Open; 0 unless it is known to be mounted.
  uint32_t connection = 0;
  // Null if the call runs no statement.
  const StatementName* name = nullptr;
  // It steps an iterator, whose statement has been counted.
  bool is_continued = false;
  uint64_t duration_ns = 0;
  // For a linearizable read; for the write lock or a commit.
  uint64_t read_wait_ns = 0;
  uint64_t write_wait_ns = 0;
};

// Each text is empty if it does not apply (src/apply/call-table.ts).
struct StatementError {
  std::string fault;
  std::string violation;
};

struct StatementSums {
  // Null for the statements beyond the limit of names.
  std::shared_ptr<const StatementName> name;
  uint64_t count = 0;
  uint64_t error_count = 0;
  uint64_t total_ns = 0;
  uint64_t longest_ns = 0;
  uint64_t read_wait_ns = 0;
  uint64_t write_wait_ns = 0;
  StatementError last_error;
};

struct MountSums {
  std::vector<StatementSums> statements;
  // Of the thread that has waited longest.
  uint64_t wait_ns = 0;
};

class StatementLog {
 public:
  static StatementLog& Instance();

  // Returns the number of a new connection, which is never 0.
  uint32_t Open(const std::string& path) EXCLUDES(mutex_);
  void Close(uint32_t connection) EXCLUDES(mutex_);
  std::optional<std::string> PathOf(uint32_t connection) EXCLUDES(mutex_);

  // Whether any mounted connection has accepted strings in double quotes, which look like names.
  bool has_quoted_text() const { return has_quoted_text_; }
  void NoteQuotedText() { has_quoted_text_ = true; }

  // `thread` is any address that belongs to the calling thread. `error` is null after a success.
  void Add(const TimedCall& call, const void* thread, const StatementError* error) EXCLUDES(mutex_);
  // The call's connection has got the cluster's write lock.
  void NoteHolder(const TimedCall& call) EXCLUDES(mutex_);
  // Does nothing if another connection has got the lock since.
  void NoteHolderStatement(const TimedCall& call) EXCLUDES(mutex_);

  // The sums since the last call.
  MountSums Take(const std::string& path) EXCLUDES(mutex_);
  HolderStatements StatementsOfHolder(const std::string& path) EXCLUDES(mutex_);

 private:
  struct PathRecord {
    std::map<const StatementName*, StatementSums> statements;
    std::map<const void*, uint64_t> wait_ns_by_thread;
    uint32_t holder = 0;
    HolderStatements holder_statements;
  };
  using Paths = std::map<std::string, PathRecord>;

  PathRecord* Find(uint32_t connection) REQUIRES(mutex_);

  std::atomic<bool> has_quoted_text_ = false;
  Mutex mutex_;
  // Its entries are never removed.
  Paths paths_ GUARDED_BY(mutex_);
  std::map<uint32_t, Paths::iterator> connections_ GUARDED_BY(mutex_);
  uint32_t last_connection_ GUARDED_BY(mutex_) = 0;
};

}  // namespace clustor
