// Replaces the operating system at link time. For these definitions, build-world.mjs leaves
// os/posix_env.cc, os/posix_thread.cc and binding/committer_pools.cc out of the addon.
#include <cerrno>

#include "binding/committer_pools.h"
#include "os/env.h"
#include "os/thread.h"
#include "simulation/world/script_env.h"

namespace clustor {

Env* PosixEnv() { return test::ScriptEnv(); }

StatusOr<std::unique_ptr<File>> OpenDirectFile(const std::string& path) {
  return Status::FromErrno(EINVAL, "open", path);
}

// Without a pool, a log works only while JavaScript pumps it.
std::shared_ptr<CommitterPool> SharedCommitterPool(uint32_t) { return nullptr; }

// Callers that cannot start a thread do its work themselves.
bool Thread::Start(void* (*)(void*), void*) { return false; }
void Thread::Join() {}
void YieldThread() {}
void SleepMs(uint32_t) {}
uint64_t MonotonicNowNs() { return test::ScriptEnv()->MonotonicNs(); }

}  // namespace clustor
