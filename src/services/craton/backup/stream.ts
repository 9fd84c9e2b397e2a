import { existsSync, statSync } from 'node:fs'
import path from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { readRevocations } from 'clustor'
import { CratonError } from '../core/errors.js'
import { adminSocketName } from '../server/api/admin-socket.js'
import type { NodeStatus } from '../server/cluster/status.js'
import { readDuration } from '../server/config/config-keys.js'
import { segmentNames } from '../store/scan.js'
import { currentName, isSealedName } from '../store/segments.js'
import type { Shipped } from './ship.js'
import { ship } from './ship.js'
import { callNode, readSource, reportBackup, requireIdentity } from './source.js'
import type { BackupStore } from './stores.js'
import { openStore } from './stores.js'

export interface StreamOptions {
  /** The log directory of a node. */
  readonly source: string
  readonly destination: string
  readonly maxLag: string
  readonly once?: true
}

const pauseMs = 1000
const pauseMsMax = 30_000
/** With `--once`; otherwise there is no limit, so that the backup resumes after an outage of any length. */
const attemptsOnce = 10
const checkFilesEveryMs = 86_400_000

/** Ships each segment once when it is complete, and the keys as they are then. A segment that stays open for longer than the allowed
 *  lag is ended.
 *  @throws what the destination says, unless it may pass; with `once`, unavailable if the backup may lack the newest records. */
export async function stream({ source, destination, maxLag, once }: StreamOptions): Promise<void> {
  const maxLagMs = readDuration(maxLag)
  if (maxLagMs === undefined) {
    throw new CratonError('invalid_request', `--max-lag is ${maxLag}; it must be like 10min`)
  }
  const dataDirectory = path.dirname(path.resolve(source))
  if (!existsSync(source))
    throw new CratonError('not_found', `there is no ${source}; name the folder log of a node`)
  requireIdentity(dataDirectory)
  const shipper = new Shipper(dataDirectory, openStore(destination))
  if (once === true) return shipOnce(dataDirectory, shipper)
  let endMs = Date.now() + maxLagMs
  for (;;) {
    const isDue = Date.now() >= endMs
    const isSealed = isDue && (await endSegment(dataDirectory))
    const hasGrown = await retry(() => shipper.ship(), Infinity)
    if (isDue || hasGrown) endMs = Date.now() + maxLagMs
    if (isSealed || hasGrown) {
      const { position } = shipper
      await reportBackup(dataDirectory, { kind: 'stream', position, interval_ms: maxLagMs })
    }
    await setTimeout(pauseMs)
  }
}

async function shipOnce(dataDirectory: string, shipper: Shipper): Promise<void> {
  const { size } = await retry(() => readSource(dataDirectory), attemptsOnce)
  const isSealed = await endSegment(dataDirectory)
  const hasGrown = await retry(() => shipper.ship(), attemptsOnce)
  const { position } = shipper
  if (position < size - 1 || (!isSealed && mayHaveMore(dataDirectory))) {
    const message = `the backup ends at position ${position}, and the node has not closed a segment with the later records; run this again when the node is running and has a leader, or use craton-backup snapshot`
    throw new CratonError('unavailable', message)
  }
  if (isSealed || hasGrown) await reportBackup(dataDirectory, { kind: 'stream', position })
}

/** A node that has crashed, or has no leader, may lack records that were acknowledged. A clean stop removes the socket. */
const mayHaveMore = (dataDirectory: string): boolean =>
  existsSync(path.join(dataDirectory, adminSocketName)) ||
  (statSync(path.join(dataDirectory, 'log', currentName), { throwIfNoEntry: false })?.size ?? 0) > 0

/** Begins a round whenever the node has something new, and once a day to check the destination's files. */
class Shipper {
  readonly #dataDirectory: string
  readonly #store: BackupStore
  #shipped: Shipped = { position: -1, segmentCount: 0, missing: [] }
  #checkedAtMs = -Infinity
  /** What the node was like when it was last shipped. */
  #seen = { sealedCount: 0, erased: -1, revoked: {} }

  constructor(dataDirectory: string, store: BackupStore) {
    this.#dataDirectory = dataDirectory
    this.#store = store
  }

  get position(): number {
    return this.#shipped.position
  }

  /** Ships what is complete and not there yet. @returns whether there was a segment. */
  async ship(): Promise<boolean> {
    const log = path.join(this.#dataDirectory, 'log')
    const erased = await erasedUpTo(this.#dataDirectory)
    const revoked = readRevocations(path.join(this.#dataDirectory, 'wal'))
    const sealed = segmentNames(log).filter(isSealedName)
    const seen = { sealedCount: sealed.length, erased: erased ?? this.#seen.erased, revoked }
    // A node that crashed has a state for its last segment only when it runs again.
    const isBehind = erased !== null && this.#shipped.segmentCount < sealed.length
    const checksFiles = sealed.length > 0 && Date.now() - this.#checkedAtMs >= checkFilesEveryMs
    if (isDeepStrictEqual(seen, this.#seen) && !isBehind && !checksFiles) return false
    const shipped = await ship(this.#dataDirectory, this.#store, { checksFiles })
    if (checksFiles) this.#checkedAtMs = Date.now()
    if (shipped.missing.length > 0) console.error(repairNotice(shipped.missing))
    const hasGrown = shipped.segmentCount > this.#shipped.segmentCount
    this.#shipped = shipped
    this.#seen = seen
    console.log(`shipped positions 0 to ${shipped.position} in ${shipped.segmentCount} segments`)
    return hasGrown
  }
}

const repairNotice = ([first, ...others]: readonly string[]): string =>
  `craton-backup: the destination had lost all or part of ${first}${others.length > 0 ? ` and ${others.length} more` : ''}, and is complete again; a restore needs its oldest files too, so remove any rule that expires them`

/** The last erasure whose key the node has destroyed; null without a server, and then nothing is erased either. An erased stream's key
 *  must leave the backup at once, not with the next segment. */
async function erasedUpTo(dataDirectory: string): Promise<number | null> {
  try {
    const status = await callNode(dataDirectory, (client) =>
      client.call<NodeStatus>('GET', '/v1/status'),
    )
    return status.keys_erased ?? status.erased
  } catch {
    return null
  }
}

/** Asks the server to end the current segment. @returns whether it did. */
async function endSegment(dataDirectory: string): Promise<boolean> {
  try {
    await callNode(dataDirectory, async (client) => {
      await client.call('POST', '/v1/log/seal')
      // On a follower, a linearizable read waits until the seal is applied here too.
      await client.read({ limit: 1 }).catch(() => undefined)
    })
    return true
  } catch (error) {
    console.error(`craton-backup: the newest segment stays open: ${(error as Error).message}`)
    return false
  }
}

async function retry<Value>(work: () => Promise<Value>, attemptsMax: number): Promise<Value> {
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await work()
    } catch (error) {
      if (error instanceof CratonError && error.code !== 'unavailable') throw error
      if (attempt === attemptsMax) {
        throw new CratonError(
          'unavailable',
          `nothing was shipped in ${attempt} attempts: ${(error as Error).message}`,
        )
      }
      console.error(`craton-backup: ${(error as Error).message}; trying again`)
      await setTimeout(Math.min(pauseMs * attempt, pauseMsMax))
    }
  }
}
