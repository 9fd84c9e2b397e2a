const resolved = Promise.resolve()

/** `queueMicrotask` without the AsyncResource and the bound function that Node.js makes for each call. */
export function inMicrotask(run: () => void): void {
  // eslint-disable-next-line @typescript-eslint/no-floating-promises -- An exception becomes an unhandled rejection.
  resolved.then(run)
}
