// Postpones the end of a process by SIGTERM or SIGINT, so that a node in another thread can drain.
// A JavaScript listener could not: the application would see it, and it does not run while the main
// thread is busy. On Windows these functions do nothing.
#pragma once

namespace clustor {

// Until somebody installs another handler, the signal is only recorded. Main thread only.
void DeferStopSignal(int signal);
// Whether a deferred signal has arrived. Any thread.
bool HasStopSignal();
// Ends the process by that signal, if there is one. Any thread.
void RaiseStopSignal();

}  // namespace clustor
