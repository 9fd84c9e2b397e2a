import { existsSync, mkdirSync, readdirSync, renameSync } from 'node:fs'
import path from 'node:path'

const prefix = 'damaged-'
/** All that a log is, on a node. The master key stays. */
const parts = ['wal', 'log', 'projections', 'meta/state', 'meta/force-recovered', 'meta/state.json']

/** Moves the log of a stopped node out of the way, and deletes nothing. @returns where it is now; null when there was none. */
export function putAside(dataDirectory: string): string | null {
  const found = parts.filter((part) => existsSync(path.join(dataDirectory, part)))
  if (found.length === 0) return null
  const aside = path.join(dataDirectory, `${prefix}${Date.now()}`)
  mkdirSync(path.join(aside, 'meta'), { recursive: true })
  for (const part of found) renameSync(path.join(dataDirectory, part), path.join(aside, part))
  return aside
}

/** The folders that were put aside. They hold keys of streams, which no erasure reaches. */
export const listAside = (dataDirectory: string): string[] =>
  readdirSync(dataDirectory).filter((name) => name.startsWith(prefix))
