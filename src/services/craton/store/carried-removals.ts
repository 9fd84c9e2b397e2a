/** `meta/removals.json`: the erasures and revocations that a data directory carries from one log to the next. A recovery writes it before it
 *  sets the old log aside, and the node brings them into the cluster before it serves. */
import { existsSync, mkdirSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { ClassicLevel } from 'classic-level'
import { readRevocations } from 'clustor'
import { CratonError } from '../core/errors.js'
import type { Removals } from '../core/removals.js'
import {
  countRemovals,
  logNameIn,
  mergeRemovals,
  noRemovals,
  removalsIn,
} from '../core/removals.js'
import type { Entry } from '../core/state.js'
import { erasedMark, keys } from '../core/state.js'
import { listAside } from './aside.js'
import { writeDurably } from './durable.js'

export interface CarriedRemovals extends Removals {
  /** The name of the log that the erased streams are of. */
  readonly log: string
  /** False once the cluster has them. The erasures of tenants that its log lacks stay, for a later restore that brings those back. */
  readonly isPending: boolean
}

/** The result of a search for removals. */
export interface FoundRemovals {
  readonly removals: Removals
  /** The places that have records of this log. */
  readonly places: readonly string[]
  /** A sentence for each place that could not be read. */
  readonly problems: readonly string[]
}

const fileOf = (dataDirectory: string): string => path.join(dataDirectory, 'meta', 'removals.json')

/** @returns null when there is none. @throws log_damaged. */
export function readCarried(dataDirectory: string): CarriedRemovals | null {
  const file = fileOf(dataDirectory)
  if (!existsSync(file)) return null
  const text = readFileSync(file, 'utf8')
  try {
    return JSON.parse(text) as CarriedRemovals
  } catch (cause) {
    const message = `${file} is not JSON; delete it, and repeat the erasures and revocations from before the last recovery`
    throw new CratonError('log_damaged', message, {}, { cause })
  }
}

/** Leaves removals for the next start of the node. */
export function carry(dataDirectory: string, log: string, removals: Removals): void {
  writeCarried(dataDirectory, { ...removals, log, isPending: countRemovals(removals) > 0 })
}

export function writeCarried(dataDirectory: string, carried: CarriedRemovals): void {
  mkdirSync(path.dirname(fileOf(dataDirectory)), { recursive: true })
  writeDurably(fileOf(dataDirectory), `${JSON.stringify(carried)}\n`)
}

/** What a directory knows outside its replicated state: the engine's revocations, and what it carries for this log. */
export function removalsBesideState(dataDirectory: string, log: string | null): Removals {
  const carried = readCarried(dataDirectory)
  const revoked = readRevocations(path.join(dataDirectory, 'wal'))
  return mergeRemovals(carried?.log === log ? carried : noRemovals, { erased: [], revoked })
}

/** Searches the directory of a stopped node, and the logs that were set aside in it. */
export async function findRemovalsInDirectory(
  dataDirectory: string,
  log: string,
): Promise<FoundRemovals> {
  const found: Removals[] = []
  const places: string[] = []
  const problems: string[] = []
  for (const name of ['.', ...listAside(dataDirectory)]) {
    const directory = path.join(dataDirectory, name)
    const note = (error: unknown): void => {
      const { message } = ((error as Error).cause ?? error) as Error
      problems.push(`${directory} could not be searched completely: ${message}`)
    }
    const entries: Entry[] = []
    await readMarks(directory, entries).catch(note)
    if (logNameIn(entries) === log) {
      found.push(removalsIn(entries))
      places.push(directory)
    }
    try {
      found.push(removalsBesideState(directory, log))
    } catch (error) {
      note(error)
    }
  }
  return { removals: mergeRemovals(...found), places, problems }
}

/** Keeps the removals of a stopped node whose log is about to be set aside: its cluster may have lost them in a forced recovery.
 *  @returns what could not be read. */
export async function carryOwnRemovals(dataDirectory: string): Promise<readonly string[]> {
  const entries: Entry[] = []
  // The search below reports the same failure.
  await readMarks(dataDirectory, entries).catch(() => undefined)
  const log = logNameIn(entries)
  if (log === null) return []
  const { removals, problems } = await findRemovalsInDirectory(dataDirectory, log)
  carry(dataDirectory, log, removals)
  return problems
}

/** Adds the founding and the marks of erased streams to `entries`, which keeps what a damaged state gave before it failed. */
async function readMarks(directory: string, entries: Entry[]): Promise<void> {
  const folder = path.join(directory, 'meta', 'state')
  if (!existsSync(folder)) return
  // Opened without any check, since the damage may be elsewhere in it.
  const state = new ClassicLevel(folder)
  await state.open()
  try {
    const founding = await state.get(keys.founding)
    if (founding !== undefined) entries.push([keys.founding, founding])
    for (const { from, to } of [keys.allStreamKeys, keys.allTenants])
      for await (const entry of state.iterator({ gte: from, lt: to }))
        if (entry[1] === erasedMark) entries.push(entry)
  } finally {
    await state.close()
  }
}
