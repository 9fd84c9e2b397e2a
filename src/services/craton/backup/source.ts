/** The state of the node that is backed up: from its files, or from the server that has them open. */
import { existsSync } from 'node:fs'
import path from 'node:path'
import { CratonClient } from '../client/client.js'
import { CratonError } from '../core/errors.js'
import type { Removals } from '../core/removals.js'
import { logNameIn } from '../core/removals.js'
import type { Entry } from '../core/state.js'
import { parseJournalKey } from '../core/state.js'
import { adminSocketName } from '../server/api/admin-socket.js'
import type { BackupReport } from '../server/telemetry/backup-reports.js'
import { removalsBesideState } from '../store/carried-removals.js'
import type { Identity } from '../store/identity.js'
import { readIdentity } from '../store/identity.js'
import type { LogEnd } from '../store/segments.js'
import { StateStore } from '../store/state-store.js'
import { filterEntries, parseEntries } from './entries.js'
import type { StateQuery } from './state-parts.js'
import { partFilter, readPart } from './state-parts.js'

/** The summary of a node's state. */
export interface SourceState {
  readonly dataDirectory: string
  readonly identity: Identity
  /** Without the journal. */
  readonly entries: readonly Entry[]
  /** What each cursor was before it first moved beyond `from`, '' for nothing. Under null, where the first append of several events
   *  began that ends beyond `from`. */
  readonly before: ReadonlyMap<string | null, string>
  /** The keys of the cursors that have moved since the log had `since` records. */
  readonly moved: ReadonlySet<string>
  /** Those that are not in the replicated state. */
  readonly removals: Removals
  /** Records that are sure to be in the log. */
  readonly size: number
  /** Sealed segments that the state covers. */
  readonly sealedCount: number
}

/** A response stands still while a slow destination takes what came before. */
const stateIdleMsMax = 600_000

/** @param from the first position that a backup may leave out. @throws not_found when the directory is not a node's. */
export async function readSource(
  dataDirectory: string,
  from?: number,
  since?: number,
): Promise<SourceState> {
  const identity = requireIdentity(dataDirectory)
  const entries: Entry[] = []
  const before = new Map<string | null, string>()
  const moved = new Set<string>()
  const journalFrom = since === undefined ? from : Math.max(0, since - 1)
  for await (const batch of readState(dataDirectory, { part: 'summary', from: journalFrom })) {
    for (const [key, value] of batch) {
      const change = parseJournalKey(key)
      if (change === null) entries.push([key, value])
      else if (change.size > (from ?? Infinity) && !before.has(change.key))
        before.set(change.key, value)
      if (typeof change?.key === 'string') moved.add(change.key)
    }
  }
  const removals = removalsBesideState(dataDirectory, logNameIn(entries))
  const synced = entries.find(([key]) => key === 'synced')?.[1] ?? '{"size":0,"segment":0}'
  const { size, segment: sealedCount } = JSON.parse(synced) as LogEnd
  return { dataDirectory, identity, entries, before, moved, removals, size, sealedCount }
}

/** Streams one part of the state. */
export async function* readState(
  dataDirectory: string,
  query: StateQuery,
): AsyncGenerator<Entry[]> {
  const state = await StateStore.open(path.join(dataDirectory, 'meta', 'state')).catch(
    (error: unknown) => {
      if ((error as { cause?: { code?: string } }).cause?.code === 'LEVEL_LOCKED') return null
      throw error
    },
  )
  try {
    yield* state === null ? requestState(dataDirectory, query) : readPart(state, query)
  } finally {
    await state?.close()
  }
}

/** One call to the node that has a data directory open. */
export async function callNode<Value>(
  dataDirectory: string,
  call: (client: CratonClient) => Promise<Value>,
): Promise<Value> {
  const client = connectTo(dataDirectory)
  return call(client).finally(() => client.close())
}

/** Tells the node that a backup is complete. The backup is valid even if the node is stopped, or too old to take the report. */
export async function reportBackup(dataDirectory: string, report: BackupReport): Promise<void> {
  await callNode(dataDirectory, (client) =>
    client.call('POST', '/v1/backup/reports', report),
  ).catch(() => undefined)
}

/** @throws not_found. */
export function requireIdentity(dataDirectory: string): Identity {
  const identity = readIdentity(dataDirectory)
  if (identity !== null) return identity
  throw new CratonError('not_found', `${dataDirectory} has no meta/state.json: no node ran there`)
}

/** Uses the socket in the directory, which needs no certificate, or else the node's address. */
function connectTo(dataDirectory: string): CratonClient {
  const { api_address: address } = requireIdentity(dataDirectory)
  const socket = path.resolve(dataDirectory, adminSocketName)
  return new CratonClient({
    endpoints: [existsSync(socket) ? `unix:${socket}` : address],
    retryMs: 0,
  })
}

async function* requestState(dataDirectory: string, query: StateQuery): AsyncGenerator<Entry[]> {
  const client = connectTo(dataDirectory)
  const request = (parameters: Partial<StateQuery>) => {
    const given = Object.entries(parameters).filter(([, value]) => value !== undefined)
    const search = given.map((pair) => pair.join('=')).join('&')
    return client.request('GET', `/v1/backup/state?${search}`, undefined, {
      timeoutMs: stateIdleMsMax,
    })
  }
  // A server of an earlier release refuses the parameters that it does not know, and sends all parts without them.
  const orWith = (parameters: Partial<StateQuery>) => (error: unknown) => {
    if (error instanceof CratonError && error.code === 'invalid_request') return request(parameters)
    throw error
  }
  try {
    const { body } = await request(query)
      .catch(orWith({ from: query.from }))
      .catch(orWith({}))
    yield* filterEntries(parseEntries(body), partFilter(query))
  } catch (cause) {
    if (cause instanceof CratonError) throw cause
    const message = `the node stopped sending its state: ${(cause as Error).message}`
    throw new CratonError('unavailable', message, {}, { cause })
  } finally {
    client.close()
  }
}
