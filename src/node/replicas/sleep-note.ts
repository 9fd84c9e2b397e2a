/** `asleep.json`: what a node must know of a replica that it leaves closed (docs/reference/data-directory.md). Without the file the
 *  replica is simply opened, so it is written without a sync, and removed durably before anything changes the log. */
import { readFileSync } from 'node:fs'
import { rm, writeFile } from 'node:fs/promises'
import path from 'node:path'

import type { ReplicaId } from '../../base/ids.js'
import { parseCheckedJson, toCheckedJson } from '../../os/checked-json.js'
import { isPresent } from '../../os/is-present.js'
import { replaceFile, syncDirectory } from '../../os/replace-file.js'
import type { Duty } from '../../telemetry/facts.js'
import type { Anchor } from '../members/anchors.js'

/** By the name of a key, such as `data key 2`, a hash that tells it from other keys. */
export type KeyPrints = Readonly<Record<string, string>>

export type { Duty }

/** What an evicted replica has left undone. */
export interface Owed {
  readonly duties: readonly Duty[]
  /** When it was first closed with work undone, by the wall clock. */
  readonly sinceMs: number
}

export interface SleepNote {
  readonly created: number
  readonly anchor: Anchor
  /** The voters and learners. */
  readonly members: readonly ReplicaId[]
  readonly voters: readonly ReplicaId[]
  /** The kind of its state machine, as clients name it. */
  readonly machine: string | null
  /** The fence epoch with which it is frozen; null while it takes writes. */
  readonly frozen: number | null
  /** Of its log and its newest snapshot. */
  readonly bytes: number
  /** Of its database file; otherwise 0. */
  readonly fileBytes: number
  /** The active version of a typed state machine; otherwise 0. */
  readonly version: number
  /** When its next timer is due, by the wall clock; null without one. */
  readonly timerMs: number | null
  /** When its replicas were last compared, by the wall clock. */
  readonly checkedMs: number
  /** A hash of everything outside the partition that gives it work when it changes. */
  readonly circumstances: string
  /** The keys without which its log cannot be read, and those of its snapshots and its database file. */
  readonly logKeys: KeyPrints
  readonly stateKeys: KeyPrints
  /** Why it must get a new copy from the other nodes as soon as it is open. */
  readonly distrust?: string
  /** Written only behind the gate `release-0-8`. */
  readonly owed?: Owed
}

const format = 1
const fileIn = (directory: string): string => path.join(directory, 'asleep.json')

/** Null unless the directory has an intact note. */
export function readSleepNote(directory: string): SleepNote | null {
  // A start reads thousands, and the thread pool would cost several times as much as the read.
  try {
    const { format: found, ...note } = parseCheckedJson(readFileSync(fileIn(directory), 'utf8'))
    // The checksum vouches for the fields.
    return found === format ? (note as unknown as SleepNote) : null
  } catch {
    return null
  }
}

/** Losing a distrust would let the log vote, so such a note is synced. @throws what the file system says. */
export function writeSleepNote(directory: string, note: SleepNote): Promise<void> {
  const [file, text] = [fileIn(directory), toCheckedJson({ format, ...note }, 0)]
  return note.distrust === undefined
    ? writeFile(file, text, { mode: 0o600 })
    : replaceFile(file, text)
}

/** @throws what the file system says. */
export async function discardSleepNote(directory: string): Promise<void> {
  await rm(fileIn(directory), { force: true })
  await syncDirectory(directory)
}

export const hasSleepNote = (directory: string): boolean => isPresent(fileIn(directory))
