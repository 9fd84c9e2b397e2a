// Interrupts the SQL of a connection whose time is up, from one thread for the whole process.
//
// An interrupt is sent only while the connection is armed, under the mutex that Disarm takes.
// SQLite forgets an interrupt when the next statement begins on an idle connection. So none reaches
// SQL that runs after Disarm, and one must be repeated until then.
#pragma once

#include <cstdint>
#include <vector>

#include "os/mutex.h"
#include "os/thread.h"
#include "sqlite/library.h"

namespace clustor {

class Watchdog {
 public:
  static Watchdog& Instance();

  // Without a thread to be had, nothing is interrupted.
  void Arm(const DriverConnection* connection, uint64_t timeout_ns) EXCLUDES(mutex_);
  // Call it also before an armed connection is closed.
  void Disarm(const DriverConnection* connection) EXCLUDES(mutex_);

 private:
  struct Armed {
    const DriverConnection* connection;
    uint64_t deadline_ns;
  };

  void Run() EXCLUDES(mutex_);

  Mutex mutex_;
  CondVar changed_;
  Thread thread_;
  bool is_started_ GUARDED_BY(mutex_) = false;
  // When the thread looks again by itself. A later deadline need not wake it.
  uint64_t wake_ns_ GUARDED_BY(mutex_) = UINT64_MAX;
  std::vector<Armed> armed_ GUARDED_BY(mutex_);
};

}  // namespace clustor
