/** V8's settings for a process that is nothing but a node (docs/explanation/performance.md). The library never changes those of a
 *  program that embeds it, and a flag that the process was started with stays. */
import { setFlagsFromString } from 'node:v8'

export function tuneServerHeap(): void {
  // Dead Buffers count against the old generation's room to grow, and each time that is used up costs a full collection.
  setUnlessGiven('--heap-growing-percent', '--heap-growing-percent=300')
  // They stay until the young generation is full, so it keeps its present size. Its maximum cannot be set once V8 runs.
  setUnlessGiven('semi-space', '--semi-space-growth-factor=1')
}

/** Most of a node's code runs once for each batch, so V8 would optimize it only after thousands of writes. */
export function compileSooner(): void {
  // The V8 of Node.js 20. Later ones count calls instead, and print an error for this flag.
  if (process.versions.v8.startsWith('11.3.')) {
    setUnlessGiven('--interrupt-budget', '--interrupt-budget=8000')
  }
}

function setUnlessGiven(name: string, flag: string): void {
  // Bun has another engine, and throws.
  if ('bun' in process.versions) return
  const given = [...process.execArgv, process.env['NODE_OPTIONS'] ?? ''].join(' ')
  if (!given.replaceAll('_', '-').includes(name)) setFlagsFromString(flag)
}
