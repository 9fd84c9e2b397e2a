#include "os/stop_signals.h"

#if !defined(_WIN32)
#include <signal.h>
#include <unistd.h>
#endif

#include <atomic>

namespace clustor {

#if defined(_WIN32)

void DeferStopSignal(int) {}
bool HasStopSignal() { return false; }
void RaiseStopSignal() {}

#else

namespace {

std::atomic<int> stop_signal{0};

// Where DeferStopSignal saves the action that it replaces. RaiseStopSignal reinstalls that action,
// because Node.js's own handler restores the terminal's settings before the process ends.
struct sigaction* EarlierActionOf(int signal) {
  static struct sigaction actions[2];
  return &actions[signal == SIGINT ? 0 : 1];
}

void RecordStopSignal(int signal) { stop_signal = signal; }

}  // namespace

void DeferStopSignal(int signal) {
  struct sigaction action = {};
  struct sigaction earlier = {};
  action.sa_handler = RecordStopSignal;
  action.sa_flags = SA_RESTART;
  if (sigaction(signal, &action, &earlier) == 0 && earlier.sa_handler != RecordStopSignal) {
    *EarlierActionOf(signal) = earlier;
  }
}

bool HasStopSignal() { return stop_signal != 0; }

void RaiseStopSignal() {
  const int signal = stop_signal;
  if (signal == 0) return;
  sigaction(signal, EarlierActionOf(signal), nullptr);
  raise(signal);
  // The first process of a container is not ended by a signal without a handler.
  _exit(128 + signal);
}

#endif

}  // namespace clustor
