// A process of a test lives for seconds, and spends a fifth of its processor time in V8's optimizing compiler, on code that it
// hardly runs again. These options make V8 optimize only code that has run much longer than usual.

/** V8 11 (Node.js 20) has the first flag. Later versions have a cheaper tier in between, and would complain about it. */
const preload = `
  import { setFlagsFromString } from 'node:v8'
  if (process.versions.v8.startsWith('11.')) setFlagsFromString('--interrupt-budget=4000000')
  setFlagsFromString('--wasm-tiering-budget=200000000')`

/** NODE_OPTIONS does not accept V8's flags themselves. A data URL also works for a process that runs as another user. */
export const lateOptimizer = {
  NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(preload)}`,
}
