import { existsSync } from 'node:fs'
import path from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { readRevocations } from 'clustor'
import { CratonError } from '../core/errors.js'
import { logNameIn, noRemovals, removalsIn, withRemovals } from '../core/removals.js'
import type { NodeStatus } from '../server/cluster/status.js'
import { readDuration } from '../server/config/config-keys.js'
import { segmentNames } from '../store/scan.js'
import { isSealedName } from '../store/segments.js'
import type { BackupManifest, BackupSegment } from './manifest.js'
import { fromLines, keysName, manifestName, manifestOf, stateName, toLines } from './manifest.js'
import { stateAt } from './rewind.js'
import type { SourceState } from './source.js'
import { connectTo, Measure, readSource } from './source.js'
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

/** Ships each segment once when it is complete, and the keys as they are then. A segment that stays open for longer than the allowed
 *  lag is ended.
 *  @throws what the destination says, unless it may pass. */
export async function stream({ source, destination, maxLag, once }: StreamOptions): Promise<void> {
  const maxLagMs = readDuration(maxLag)
  if (maxLagMs === undefined) {
    throw new CratonError('invalid_request', `--max-lag is ${maxLag}; it must be like 10min`)
  }
  const dataDirectory = path.dirname(path.resolve(source))
  if (!existsSync(source))
    throw new CratonError('not_found', `there is no ${source}; name the folder log of a node`)
  const shipper = new Shipper(dataDirectory, openStore(destination))
  let endMs = once === true ? Date.now() : Date.now() + maxLagMs
  for (;;) {
    if (Date.now() >= endMs) {
      await endSegment(dataDirectory)
      endMs = Date.now() + maxLagMs
    }
    if (await retry(() => shipper.ship(), once === true ? attemptsOnce : Infinity))
      endMs = Date.now() + maxLagMs
    if (once === true) return
    await setTimeout(pauseMs)
  }
}

class Shipper {
  readonly #dataDirectory: string
  readonly #store: BackupStore
  /** The key of the log that was measured, which names its origin. */
  #logKey = ''
  #measure = new Measure()
  #segments: BackupSegment[] = []
  #shippedCount = 0
  /** What the node was like when it was last shipped. */
  #seen = { sealedCount: 0, erased: -1, revoked: {} }

  constructor(dataDirectory: string, store: BackupStore) {
    this.#dataDirectory = dataDirectory
    this.#store = store
  }

  /** Ships what is complete and not there yet. @returns whether there was a segment. */
  async ship(): Promise<boolean> {
    const log = path.join(this.#dataDirectory, 'log')
    const erased = await erasedUpTo(this.#dataDirectory)
    const revoked = readRevocations(path.join(this.#dataDirectory, 'wal'))
    const sealed = segmentNames(log).filter(isSealedName)
    const seen = { sealedCount: sealed.length, erased: erased ?? this.#seen.erased, revoked }
    // A node that crashed has a state for its last segment only when it runs again.
    const isBehind = erased !== null && this.#shippedCount < sealed.length
    if (isDeepStrictEqual(seen, this.#seen) && !isBehind) return false
    const source = await this.#readSource()
    // A segment is measured once, however often its upload fails.
    for (const name of sealed.slice(this.#segments.length, source.sealedCount))
      this.#segments.push(this.#measure.segment(log, name))
    for (const { name } of this.#segments.slice(await this.#countShipped())) {
      await this.#store.putFile(`log/${name}`, path.join(log, name))
    }
    await this.#writeManifest(source)
    const hasGrown = this.#segments.length > this.#shippedCount
    this.#shippedCount = this.#segments.length
    this.#seen = seen
    console.log(
      `shipped positions 0 to ${this.#measure.size - 1} in ${this.#segments.length} segments`,
    )
    return hasGrown
  }

  /** After a recovery the directory may have other records than those that were measured. */
  async #readSource(): Promise<SourceState> {
    const source = await readSource(this.#dataDirectory, this.#measure.size)
    const isFirst = this.#segments.length === 0
    const isSame = source.identity.log_key === this.#logKey && source.size >= this.#measure.size
    this.#logKey = source.identity.log_key
    if (isFirst || isSame) return source
    this.#measure = new Measure()
    this.#segments = []
    return this.#readSource()
  }

  /** @throws already_exists when the destination holds records that this log has not. */
  async #countShipped(): Promise<number> {
    const text = await this.#store.getText(manifestName)
    const shipped = text === null ? [] : (JSON.parse(text) as BackupManifest).segments
    const other = shipped.find(({ sha256 }, order) => this.#segments[order]?.sha256 !== sha256)
    if (other === undefined) return shipped.length
    const message = `${other.name} at the destination is not that of this node, and was left as it is: this is another log, a restored or a damaged one; verify it, and name a new destination`
    throw new CratonError('already_exists', message)
  }

  async #writeManifest(source: SourceState): Promise<void> {
    const { size, root } = this.#measure
    const { keys, state, cursors } = stateAt(source, size)
    const manifest = manifestOf(source.identity, size, { root, segments: this.#segments, cursors })
    // A key that has left the destination never returns to it, whatever this node was restored from.
    const shipped = fromLines((await this.#store.getText(keysName)) ?? '')
    const removals = logNameIn(shipped) === logNameIn(keys) ? removalsIn(shipped) : noRemovals
    await this.#store.putText(keysName, toLines(withRemovals(keys, removals)))
    await this.#store.putText(stateName, toLines(state))
    await this.#store.putText(manifestName, `${JSON.stringify(manifest, null, 2)}\n`)
  }
}

/** The last erasure whose key the node has destroyed; null without a server, and then nothing is erased either. An erased stream's key
 *  must leave the backup at once, not with the next segment. */
async function erasedUpTo(dataDirectory: string): Promise<number | null> {
  const client = connectTo(dataDirectory)
  try {
    const status = await client.call<NodeStatus>('GET', '/v1/status')
    return status.keys_erased ?? status.erased
  } catch {
    return null
  } finally {
    client.close()
  }
}

/** Asks the server to end the current segment. Without a server nothing is written, and nothing is missing. */
async function endSegment(dataDirectory: string): Promise<void> {
  const client = connectTo(dataDirectory)
  try {
    await client.call('POST', '/v1/log/seal')
    // On a follower, a linearizable read waits until the seal is applied here too.
    await client.read({ limit: 1 }).catch(() => undefined)
  } catch (error) {
    console.error(`craton-backup: the newest segment stays open: ${(error as Error).message}`)
  } finally {
    client.close()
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
