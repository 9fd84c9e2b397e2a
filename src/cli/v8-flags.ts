/** V8's settings for a process that is nothing but a node (docs/explanation/performance.md). The library never changes those of a
 *  program that embeds it, and a flag that the process was started with stays. */
import { setFlagsFromString } from 'node:v8'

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
