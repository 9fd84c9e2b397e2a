/** Counts the full garbage collections of other processes. Each appends one byte for each to a file that they share. */
import { statSync } from 'node:fs'

/** The flag of Node.js that makes a process count into a file. */
export function countingFlag(file: string): string {
  const url = new URL('collections-preload.js', import.meta.url)
  url.searchParams.set('file', file)
  return `--import=${url.href}`
}

export const collectionCountIn = (file: string): number =>
  statSync(file, { throwIfNoEntry: false })?.size ?? 0
