const resolved = Promise.resolve()

/** `queueMicrotask` without the AsyncResource and the bound function that Node.js makes for each call. `run` must not throw. */
export function inMicrotask(run: () => void): void {
  void resolved.then(run)
}
