import { setFlagsFromString } from 'node:v8'

/** Sets V8's garbage collector up for a process that is nothing but a node (docs/explanation/performance.md). The library never does
 *  this to a program that embeds it, and a flag that the process was started with stays. */
export function tuneServerHeap(): void {
  // Bun has another engine, and throws.
  if ('bun' in process.versions) return
  const given = [...process.execArgv, process.env['NODE_OPTIONS'] ?? '']
    .join(' ')
    .replaceAll('_', '-')
  // Dead Buffers count against the old generation's room to grow, and each time that is used up costs a full collection.
  if (!given.includes('--heap-growing-percent')) setFlagsFromString('--heap-growing-percent=300')
  // They stay until the young generation is full, so it keeps its present size. Its maximum cannot be set once V8 runs.
  if (!given.includes('semi-space')) setFlagsFromString('--semi-space-growth-factor=1')
}
