/** V8's settings for a process that is nothing but a node (docs/explanation/performance.md). The library never changes those of a
 *  program that embeds it, and a flag that the process was started with stays. */
import { setFlagsFromString } from 'node:v8'

/** Most of a node's code runs once for each batch, so V8 would optimize it only after thousands of writes. */
export function compileSooner(): void {
  // The V8 of Node.js 20. Later ones count calls instead, and print an error for this flag.
  if (process.versions.v8.startsWith('11.3.')) {
    setUnlessGiven('--interrupt-budget', '--interrupt-budget=8000')
  }
}

export function setUnlessGiven(name: string, flag: string): void {
  if (maySet(name)) setFlagsFromString(flag)
}

/** @returns false if the process was started with a flag that contains this name. */
export function maySet(name: string): boolean {
  // Bun has another engine, and throws.
  if ('bun' in process.versions) return false
  const given = [...process.execArgv, process.env['NODE_OPTIONS'] ?? ''].join(' ')
  return !given.replaceAll('_', '-').includes(name)
}
