import { existsSync, mkdirSync, readdirSync, renameSync } from 'node:fs'
import path from 'node:path'

const prefix = 'damaged-'
/** The engine's partition of the events. Its other partitions hold no keys. */
export const partitionName = 'craton'
/** Where a restore unpacks its backup. */
export const restoringName = '.restoring'
/** All that a log is, on a node. The master key stays. */
const parts = ['wal', 'log', 'projections', 'meta/state', 'meta/force-recovered', 'meta/state.json']

/** Moves the log of a stopped node out of the way, and deletes nothing. @returns where it is now; null when there was none. */
export const putAside = (dataDirectory: string): string | null => moveAside(dataDirectory, parts)

/** Moves only the state. The engine builds it again from its snapshot and its log. */
export const putStateAside = (dataDirectory: string): string | null =>
  moveAside(dataDirectory, ['meta/state'])

function moveAside(dataDirectory: string, moved: readonly string[]): string | null {
  const found = moved.filter((part) => existsSync(path.join(dataDirectory, part)))
  if (found.length === 0) return null
  const aside = path.join(dataDirectory, `${prefix}${Date.now()}`)
  mkdirSync(path.join(aside, 'meta'), { recursive: true })
  for (const part of found) renameSync(path.join(dataDirectory, part), path.join(aside, part))
  return aside
}

/** The folders that were put aside. */
export const listAside = (directory: string): string[] =>
  namesIn(directory).filter((name) => name.startsWith(prefix))

/** The folders that may hold keys of streams, and that no erasure reaches: what craton or the engine has put aside, and what
 *  an interrupted restore has left. */
export function listCopies(dataDirectory: string): string[] {
  const wal = path.join(dataDirectory, 'wal')
  return [
    ...listAside(dataDirectory),
    ...namesIn(dataDirectory).filter((name) => name === restoringName),
    ...listAside(wal)
      .filter((name) => existsSync(path.join(wal, name, partitionName)))
      .map((name) => `wal/${name}`),
    ...namesIn(path.join(wal, 'trash'))
      .filter((name) => name.endsWith(`-${partitionName}`))
      .map((name) => `wal/trash/${name}`),
  ]
}

const namesIn = (directory: string): string[] =>
  existsSync(directory) ? readdirSync(directory) : []
