import { createHash } from 'node:crypto'
import { existsSync } from 'node:fs'
import path from 'node:path'
import { CratonClient } from '../client/client.js'
import { CratonError } from '../core/errors.js'
import { GrowingTree } from '../core/growing-tree.js'
import { logNameIn, withRemovals } from '../core/removals.js'
import type { Entry } from '../core/state.js'
import { parseJournalKey } from '../core/state.js'
import { leafHash } from '../core/tree.js'
import { adminSocketName } from '../server/api/admin-socket.js'
import { removalsBesideState } from '../store/carried-removals.js'
import type { Identity } from '../store/identity.js'
import { readIdentity } from '../store/identity.js'
import { scanSegment, segmentNames } from '../store/scan.js'
import type { LogEnd } from '../store/segments.js'
import { segmentName } from '../store/segments.js'
import { StateStore } from '../store/state-store.js'
import type { BackupSegment } from './manifest.js'
import { fromLines } from './manifest.js'
import { textHash } from '../core/record.js'

/** The replicated state of a data directory with its revocations, and how many records are sure to be in its log. */
export interface SourceState {
  readonly identity: Identity
  readonly entries: readonly Entry[]
  readonly size: number
  /** Sealed segments that the state covers. */
  readonly sealedCount: number
}

/** Reads the state of a node: from its files, or from the server that has them open.
 *  @param from the first position that a backup may leave out.
 *  @throws not_found when the directory is no node's. */
export async function readSource(dataDirectory: string, from = Infinity): Promise<SourceState> {
  const identity = readIdentity(dataDirectory)
  if (identity === null) {
    throw new CratonError('not_found', `${dataDirectory} has no meta/state.json: no node ran there`)
  }
  const state = await readEntries(dataDirectory, from)
  const entries = withRemovals(state, removalsBesideState(dataDirectory, logNameIn(state)))
  const synced = entries.find(([key]) => key === 'synced')?.[1] ?? '{"size":0,"segment":0}'
  const { size, segment } = JSON.parse(synced) as LogEnd
  return { identity, entries, size, sealedCount: segment }
}

/** A client of the node that has a data directory open: by its socket there, which needs no certificate, or else by its address.
 *  @throws not_found when the directory is no node's. */
export function connectTo(dataDirectory: string): CratonClient {
  const identity = readIdentity(dataDirectory)
  if (identity === null) throw new CratonError('not_found', `${dataDirectory} belongs to no node`)
  const socket = path.resolve(dataDirectory, adminSocketName)
  return new CratonClient({
    endpoints: [existsSync(socket) ? `unix:${socket}` : identity.api_address],
    retryMs: 0,
  })
}

async function readEntries(dataDirectory: string, from: number): Promise<Entry[]> {
  try {
    const state = await StateStore.open(path.join(dataDirectory, 'meta', 'state'))
    try {
      const entries: Entry[] = []
      for await (const batch of state.batches())
        entries.push(...batch.filter(([key]) => isBackedUp(key, from)))
      return entries
    } finally {
      await state.close()
    }
  } catch (error) {
    const { cause } = error as { cause?: { code?: string } }
    if (cause?.code !== 'LEVEL_LOCKED') throw error
    return askForEntries(dataDirectory, from)
  }
}

async function askForEntries(dataDirectory: string, from: number): Promise<Entry[]> {
  const client = connectTo(dataDirectory)
  const ask = async (query: string): Promise<Entry[]> =>
    fromLines(await (await client.request('GET', `/v1/backup/state${query}`)).text())
  try {
    return await ask(from === Infinity ? '' : `?from=${from}`)
  } catch (error) {
    // A server of an earlier release has no journal, and refuses the parameter.
    if (error instanceof CratonError && error.code === 'invalid_request') return await ask('')
    throw error
  } finally {
    client.close()
  }
}

/** What records tell themselves, such as the heads of streams, is left out.
 *  @param from the first position whose journal is wanted. */
export const isBackedUp = (key: string, from: number): boolean =>
  /^(founding$|synced$|journal$|tenant|key|cursor|id|erasure)/.test(key) ||
  (parseJournalKey(key)?.size ?? 0) > from

/** A log up to a record: its segments, the last one cut, and its root. */
export interface MeasuredLog {
  readonly segments: readonly BackupSegment[]
  readonly root: string
}

/** Reads the first `size` records. @throws log_damaged when there are fewer. */
export function measureLog(logDirectory: string, size: number): MeasuredLog {
  const measure = new Measure()
  const segments: BackupSegment[] = []
  for (const name of segmentNames(logDirectory)) {
    if (measure.size === size) break
    segments.push(measure.segment(logDirectory, name, size))
  }
  if (measure.size < size) {
    throw new CratonError('log_damaged', `the log has ${measure.size} records, not ${size}`)
  }
  return { segments, root: measure.root }
}

/** Reads segments in their order, and hashes them. */
export class Measure {
  readonly #tree = new GrowingTree()
  #segments = 0

  get size(): number {
    return this.#tree.size
  }

  get root(): string {
    return this.#tree.root().toString('base64')
  }

  /** Reads the next segment, up to record `sizeMax` of the log. */
  segment(logDirectory: string, file: string, sizeMax = Infinity): BackupSegment {
    const hash = createHash('sha256')
    let bytes = 0
    for (const { head, stored } of scanSegment(logDirectory, file)) {
      if (this.#tree.size === sizeMax) break
      if (!head.includes(`"stored":"${textHash(stored)}"`)) {
        throw new CratonError(
          'log_damaged',
          `the record at position ${this.size} in ${path.join(logDirectory, file)} is damaged`,
        )
      }
      this.#tree.add(leafHash(head))
      hash.update(head).update('\n').update(stored).update('\n')
      bytes += head.length + stored.length + 2
    }
    const name = segmentName(this.#segments)
    this.#segments += 1
    return { name, bytes, sha256: hash.digest('hex') }
  }
}
