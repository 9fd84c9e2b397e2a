import type { Node } from 'clustor'
import { verifyBackup } from 'clustor'
import type { SnapshotStatus } from 'clustor/snapshot'
import { controlPartition } from '../cluster/recovery.js'
import type { SettingValues } from '../engine/settings.js'
import { messageOf } from '../errors.js'
import type { Partitions } from '../partition/partitions.js'
import type { Background } from '../waiting.js'

const jobs = ['control_snapshot', 'checkpoint', 'backup_check'] as const
type Job = (typeof jobs)[number]

/** A time for each job, in ms since 1970. */
export type Plan = Readonly<Record<Job, number>>

/** When each job ran last. Its interval is looked up each time, so a changed setting counts at once. */
export class Schedule {
  readonly ranAtMs: Record<Job, number>

  constructor(nowMs: number) {
    this.ranAtMs = { control_snapshot: nowMs, checkpoint: nowMs, backup_check: nowMs }
  }

  next(settings: SettingValues): Plan {
    return Object.fromEntries(
      jobs.map((job) => [job, this.ranAtMs[job] + settings[`${job}_interval_ms`]]),
    ) as Plan
  }
}

/** Less log than this is replayed in a tenth of a second. */
const logBytesMin = 1024 * 1024

/** A checkpoint shortens the next start, and costs its bytes on the disk and in the backup. So it must replace more log than it is
 *  large, and the one before it must have been paid for at the permitted rate. */
export function isCheckpointDue(
  {
    bytes,
    ageMs,
    logBytes,
    pausedFor,
  }: Pick<SnapshotStatus, 'bytes' | 'ageMs' | 'logBytes' | 'pausedFor'>,
  bytesPerSecondMax: number,
): boolean {
  const isPaid = (ageMs ?? Infinity) >= (1_000 * bytes) / bytesPerSecondMax
  return pausedFor === null && isPaid && logBytes >= Math.max(bytes, logBytesMin)
}

interface MaintenancePorts {
  readonly node: Node
  readonly partitions: Partitions
  readonly backupTo: string | null
}

/** What a node does now and then to stay quick to restart and safe to restore. By itself the engine takes a snapshot after 512 MiB of
 *  log, which are millions of events to judge again, and nobody reads a backup before the day that it is needed. */
export class Maintenance {
  readonly #ports: MaintenancePorts
  readonly #schedule = new Schedule(Date.now())
  /** What the last check of the backup has found. */
  backupProblem: string | null = null

  constructor(ports: MaintenancePorts) {
    this.#ports = ports
  }

  get plan(): Plan {
    return this.#schedule.next(this.#ports.partitions.settings)
  }

  start(background: Background): void {
    const tasks = {
      control_snapshot: () => this.#checkpoint(controlPartition),
      checkpoint: () => this.#checkpointPartitions(),
      backup_check: () => this.#checkBackup(background.signal),
    }
    for (const job of jobs) {
      background.repeat(job, 1_000, async () => {
        if (Date.now() < this.plan[job]) return
        await tasks[job]().finally(() => (this.#schedule.ranAtMs[job] = Date.now()))
      })
    }
  }

  async #checkpointPartitions(): Promise<void> {
    for (const { name, view } of this.#ports.partitions.open) {
      // A snapshot waits for a version that reads the log, and events would wait behind it.
      if (view.staged.every(({ live }) => live)) await this.#checkpoint(name)
    }
  }

  async #checkpoint(name: string): Promise<void> {
    const { node, partitions } = this.#ports
    const partition = node.partition(name)
    const last = partition?.status().snapshots
    if (last && isCheckpointDue(last, partitions.settings.checkpoint_bytes_per_second_max))
      await partition.snapshot()
  }

  /** One node is enough to read every byte. */
  async #checkBackup(signal: AbortSignal): Promise<void> {
    const { node, partitions, backupTo } = this.#ports
    if (backupTo === null || partitions.find('p0')?.leads !== true) {
      this.backupProblem = null
      return
    }
    try {
      const own = (await verifyBackup(backupTo, { signal })).filter(
        ({ cluster }) => cluster === node.status().cluster,
      )
      // A damaged backup of `_control` stops a restore too.
      for (const name of [
        ...partitions.names,
        ...own.flatMap(({ partition }) => (partition === '_control' ? partition : [])),
      ]) {
        const { damage = 'nothing was shipped' } =
          own.find(({ partition }) => partition === name) ?? {}
        if (damage !== null) throw new Error(`${name}: ${damage}`)
      }
      this.backupProblem = null
    } catch (cause) {
      this.backupProblem = `the backup cannot be restored: ${messageOf(cause)}`
      throw new Error(this.backupProblem, { cause })
    }
  }
}
