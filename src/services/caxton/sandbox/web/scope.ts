import { install } from './install.js'

install({
  self: globalThis,
  // The clock of the turn, so that a turn that runs again measures the same durations.
  performance: { timeOrigin: 0, now: () => Date.now() },
  queueMicrotask(task: () => void): void {
    // eslint-disable-next-line @typescript-eslint/no-floating-promises -- An error is logged as an unhandled rejection.
    Promise.resolve().then(() => task())
  },
})
