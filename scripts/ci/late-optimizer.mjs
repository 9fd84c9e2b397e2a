// A process of a test lives for seconds. This option makes V8 optimize only WebAssembly that has run much longer than usual.

const preload = `
  import { setFlagsFromString } from 'node:v8'
  setFlagsFromString('--wasm-tiering-budget=200000000')`

/** NODE_OPTIONS does not accept V8's flags themselves. A data URL also works for a process that runs as another user. */
export const lateOptimizer = {
  NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(preload)}`,
}
