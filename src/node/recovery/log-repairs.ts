/** Replaces logs that rotted by copies from the other members (docs/explanation/replica-loss.md, "A corrupt log"). */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'

import { ClustorError } from '../../base/errors.js'
import type { ErrorCode } from '../../base/errors.js'
import type { LogIndex, ReplicaId } from '../../base/ids.js'
import { InvariantError } from '../../base/invariant.js'
import type { Partition } from '../../replica/replica.js'
import type { KnownLogs } from '../partitions/known-logs.js'
import { writeCopyOrigin } from './copy-origin.js'
import { readReplacedLog, replaceLog } from './replaced-log.js'
import type { ReplacedLog } from './replaced-log.js'

export type { DamagedFiles } from './unused-copies.js'

/** A partition whose log this node has lost, and how far it is back. */
export interface LogRepair {
  readonly partition: string
  /** What was found. */
  readonly damage: string
  /** Present if the files were corrupt, and not only outdated or missing. */
  readonly isCorrupt?: true
  /** Milliseconds since 1970. */
  readonly sinceMs: number
  /** `waiting`: until the leader has let go of the lost log. `filling`: its entries come back. `done`: it votes again. */
  readonly state: 'waiting' | 'filling' | 'done'
  /** Why it waits; null while nothing stands in the way. */
  readonly obstacle: string | null
}

/** The log to be replaced. */
export interface LostLog {
  readonly partition: string
  readonly created: number
}

/** What a leader answers when it has let go of a lost log. */
export interface Release {
  /** Behind everything that the lost log had acknowledged. */
  readonly index: LogIndex
  /** Of the partition; 0 from an older version. */
  readonly epoch: number
}

/** What repairs need of their node. */
export interface LogRepairPorts {
  readonly dataDir: string
  /** Whether there are other nodes that may have what is lost here. */
  readonly hasPeers: () => boolean
  readonly clusterId: () => string | null
  readonly logs: KnownLogs
  /** Asks the leader of a partition, until there is one in at least that epoch, to let go of this replica. */
  readonly release: (
    log: LostLog & { readonly epochMin: number },
    options: ReleaseOptions,
  ) => Promise<Release>
  readonly onProblem: (error: ClustorError) => void
}

export interface ReleaseOptions {
  readonly signal: AbortSignal
  /** Hears why it takes long. */
  readonly onWait: (why: string) => void
}

/** How long a replica that nobody talks to waits before it asks again. */
const askAgainMs = 10_000

/** Findings after which the log of this replica proves nothing any more. */
const damages: readonly ErrorCode[] = [
  'ERR_LOG_CORRUPT',
  'ERR_LOG_QUARANTINED',
  'ERR_SNAPSHOT_CORRUPT',
  'ERR_INDEX_COMPACTED',
]

/** Whether an error says that what was durable is damaged. */
export const isDamage = (error: unknown): error is ClustorError =>
  error instanceof ClustorError && damages.includes(error.code)

/** A leader reports as committed only what a follower has acknowledged. So a log that ends before that is an older copy.
 *  @returns null if a replica has stopped for another reason. */
export function asRollback({ cause }: ClustorError): ClustorError | null {
  if (!(cause instanceof InvariantError) || cause.invariant !== 'R5') return null
  const { index, lastIndex } = cause.values
  const message = `its leader knows that it held entry ${String(index)}, and its log ends with ${String(lastIndex)}: the data directory was restored from an older copy`
  return new ClustorError('ERR_LOG_ROLLED_BACK', message, { cause, fields: { index, lastIndex } })
}

/** Whether the other voters that are connected are a majority, which it takes to let go of a replica. */
export function isReplaceable(
  partition: Partition,
  isConnected: (id: ReplicaId) => boolean,
): boolean {
  const {
    configuration: { incoming },
    replica,
  } = partition.status()
  const others = incoming.filter((id) => id !== replica && isConnected(id))
  return !incoming.includes(replica) || others.length > incoming.length / 2
}

/** The repairs of a node, since it was opened. */
export class LogRepairs {
  readonly #ports: LogRepairPorts
  readonly #ending = new AbortController()
  readonly #repairs = new Map<string, LogRepair>()
  /** Replicas whose log began anew, until it is replaced again. */
  readonly #filling = new Map<string, Partition>()
  /** Partitions whose log began anew, at whatever time. */
  readonly #replaced = new Set<string>()

  constructor(ports: LogRepairPorts) {
    this.#ports = ports
  }

  /** Whether the others can give back what is lost. */
  get isPossible(): boolean {
    return this.#ports.hasPeers()
  }

  list(): readonly LogRepair[] {
    return [...this.#repairs.values()].map((repair) => {
      const isWhole = this.#filling.get(repair.partition)?.status().abstains === false
      return isWhole ? { ...repair, state: 'done' } : repair
    })
  }

  /** Whether the log of a partition was replaced: peers that have not heard of it yet refuse the new one for a while. */
  wasReplaced(partition: string): boolean {
    return this.#replaced.has(partition)
  }

  /** Whether the log of a partition was begun since the node was opened. */
  isNew(partition: string): boolean {
    return this.#repairs.has(partition)
  }

  /** To be asked before a log is opened. @throws as readReplacedLog. */
  async replacedLog(partition: string): Promise<ReplacedLog | null> {
    const replaced = await readReplacedLog(this.#ports.dataDir, partition)
    if (replaced !== null) this.#replaced.add(partition)
    return replaced
  }

  /** Somebody wants a partition to be replaced: that shows at once. */
  announce(partition: string, damage: ClustorError): void {
    const begun = { partition, damage: damage.message, sinceMs: Date.now() }
    this.#filling.delete(partition)
    this.#repairs.set(partition, { ...begun, state: 'waiting', obstacle: null })
  }

  /** Puts a log aside that nobody has open, as soon as the others count on it no more. @throws the reason of the signal. */
  async replace(log: LostLog, damage: ClustorError, signal: AbortSignal): Promise<void> {
    const { dataDir, logs, clusterId, onProblem } = this.#ports
    const { partition, created } = log
    const isCorrupt =
      isDamage(damage) &&
      damage.code !== 'ERR_INDEX_COMPACTED' &&
      damage.fields['isRequested'] !== true
    const begun = {
      partition,
      damage: damage.message,
      sinceMs: Date.now(),
      ...(isCorrupt && { isCorrupt }),
    }
    const note = (state: LogRepair['state'], obstacle: string | null = null): void => {
      this.#repairs.set(partition, { ...begun, state, obstacle })
    }
    this.#filling.delete(partition)
    note('waiting')
    onProblem(begins(partition, damage))
    const onWait = (why: string): void => {
      note('waiting', why)
    }
    const { epochNow } = damage.fields
    if (typeof epochNow === 'number') await logs.noteEpoch(partition, created, epochNow)
    const { index, epoch } = await this.#release(log, { signal, onWait })
    const directory = join(dataDir, partition)
    if (existsSync(join(directory, 'identity.json')))
      await writeCopyOrigin(directory, { clusterId: clusterId(), created })
    await replaceLog(dataDir, partition, index)
    await logs.noteReleased(partition, created, epoch)
    note('filling')
  }

  /** Looks after a replica whose log began anew, until it has back what it had lost. */
  follow(replica: Partition, created: number): void {
    const { name: partition } = replica
    const interrupted = { partition, damage: 'found before this node was started' }
    const begun = this.#repairs.get(partition) ?? { ...interrupted, sinceMs: Date.now() }
    this.#repairs.set(partition, { ...begun, state: 'filling', obstacle: null })
    this.#filling.set(partition, replica)
    // It ends with the node.
    this.#insist(replica, created).catch(() => undefined)
  }

  /** The partition has left this node, or was deleted. */
  drop(partition: string): void {
    this.#repairs.delete(partition)
    this.#filling.delete(partition)
    this.#replaced.delete(partition)
  }

  /** No replica begins anew any more. */
  close(): void {
    this.#ending.abort()
  }

  /** A change that was under way may have made the lost log a member again: then nobody talks to the new one. */
  async #insist(replica: Partition, created: number): Promise<void> {
    const { signal } = this.#ending
    for (;;) {
      await pause(askAgainMs, undefined, { signal, ref: false })
      const { abstains, role, leader } = replica.status()
      if (!abstains || role === 'stopped') return
      const isWaiting = leader === null
      if (isWaiting)
        await this.#release(
          { partition: replica.name, created },
          { signal, onWait: () => undefined },
        )
    }
  }

  #release(log: LostLog, options: ReleaseOptions): Promise<Release> {
    const epochMin = this.#ports.logs.get(log.partition, log.created)?.epochMin ?? 0
    return this.#ports.release({ ...log, epochMin }, options)
  }
}

const begins = (partition: string, damage: ClustorError): ClustorError =>
  new ClustorError(
    damage.code,
    `partition ${partition} gets a new copy from the other nodes: ${damage.message}`,
    { cause: damage, fields: { ...damage.fields, partition } },
  )
