/** Replaces logs that rotted by copies from the other members (docs/explanation/replica-loss.md, "A corrupt log"). */
import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'

import { ClustorError } from '../../base/errors.js'
import type { ErrorCode } from '../../base/errors.js'
import type { LogIndex } from '../../base/ids.js'
import type { Partition } from '../../replica/replica.js'
import { directoryBytes } from '../directory-bytes.js'
import { removeWithVolumes, withVolumes } from '../partitions/volumes.js'
import { readReplacedLog, replaceLog } from './replaced-log.js'
import type { ReplacedLog } from './replaced-log.js'

/** A partition whose log this node has lost, and how far it is back. */
export interface LogRepair {
  readonly partition: string
  /** What was found. */
  readonly damage: string
  /** Milliseconds since 1970. */
  readonly sinceMs: number
  /** `waiting`: until the leader has let go of the lost log. `filling`: its entries come back. `done`: it votes again. */
  readonly state: 'waiting' | 'filling' | 'done'
  /** Why it waits; null while nothing stands in the way. */
  readonly obstacle: string | null
}

/** What was put aside and is not needed any more. */
export interface DamagedFiles {
  readonly directory: string
  readonly bytes: number
}

/** What repairs need of their node. */
export interface LogRepairPorts {
  readonly dataDir: string
  /** Whether there are other nodes that may have what is lost here. */
  readonly hasPeers: () => boolean
  /** Asks the leader of a partition, until there is one, to let go of this replica.
   *  @returns the index behind everything that the lost log had acknowledged. */
  readonly release: (partition: string, options: ReleaseOptions) => Promise<LogIndex>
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

/** Whether the other voters are a majority, which it takes to let go of a replica. */
export function isReplaceable(partition: Partition): boolean {
  const {
    configuration: { incoming },
    replica,
  } = partition.status()
  return !incoming.includes(replica) || incoming.length > 2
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
  async replace(partition: string, damage: ClustorError, signal: AbortSignal): Promise<void> {
    const { dataDir, release, onProblem } = this.#ports
    const begun = { partition, damage: damage.message, sinceMs: Date.now() }
    const note = (state: LogRepair['state'], obstacle: string | null = null): void => {
      this.#repairs.set(partition, { ...begun, state, obstacle })
    }
    this.#filling.delete(partition)
    note('waiting')
    onProblem(begins(partition, damage))
    const onWait = (why: string): void => {
      note('waiting', why)
    }
    const votesFrom = await release(partition, { signal, onWait })
    await replaceLog(dataDir, partition, votesFrom)
    note('filling')
  }

  /** Looks after a replica whose log began anew, until it has back what it had lost. */
  follow(replica: Partition): void {
    const { name: partition } = replica
    const interrupted = { partition, damage: 'found before this node was started' }
    const begun = this.#repairs.get(partition) ?? { ...interrupted, sinceMs: Date.now() }
    this.#repairs.set(partition, { ...begun, state: 'filling', obstacle: null })
    this.#filling.set(partition, replica)
    // It ends with the node.
    this.#insist(replica).catch(() => undefined)
  }

  /** No replica begins anew any more. */
  close(): void {
    this.#ending.abort()
  }

  /** A change that was under way may have made the lost log a member again: then nobody talks to the new one. */
  async #insist(replica: Partition): Promise<void> {
    const { signal } = this.#ending
    for (;;) {
      await pause(askAgainMs, undefined, { signal, ref: false })
      const { abstains, role, leader } = replica.status()
      if (!abstains || role === 'stopped') return
      const isWaiting = leader === null
      if (isWaiting) await this.#ports.release(replica.name, { signal, onWait: () => undefined })
    }
  }

  /** What stands in `damaged-<ms>/`. */
  async damagedFiles(): Promise<readonly DamagedFiles[]> {
    const { dataDir } = this.#ports
    const names = (await readdir(dataDir)).filter((name) => /^damaged-\d+$/.test(name)).sort()
    const found = names.map(async (name) => {
      const directory = join(dataDir, name)
      const sizes = await Promise.all((await withVolumes(directory)).map(directoryBytes))
      return { directory, bytes: sizes.reduce((sum, bytes) => sum + bytes) }
    })
    return await Promise.all(found)
  }

  /** Removes what was put aside. @returns what that was.
   *  @throws ERR_BUSY while a partition is not whole again: its old files may be the only ones. */
  async forget(): Promise<readonly DamagedFiles[]> {
    const open = this.list().find(({ state }) => state !== 'done')
    if (open !== undefined) throw notWhole(open)
    const found = await this.damagedFiles()
    for (const { directory } of found) await removeWithVolumes(directory)
    return found
  }
}

const begins = (partition: string, damage: ClustorError): ClustorError =>
  new ClustorError(
    damage.code,
    `partition ${partition} gets a new copy from the other nodes: ${damage.message}`,
    { cause: damage, fields: { ...damage.fields, partition } },
  )

const notWhole = ({ partition }: LogRepair): ClustorError =>
  new ClustorError(
    'ERR_BUSY',
    `partition ${partition} is still being repaired; the files that were set aside are kept until then`,
    { fields: { partition } },
  )
