/** The work that closed tenants still owe: for the reports, and for a node that stops. The wake scheduler resumes it. */
import { ClustorError } from '../../base/errors.js'
import type { UploadDeadline } from '../../replica/snapshots/upload-deadline.js'
import { asClustorError } from '../../replica/stop-errors.js'
import { PartitionBackup } from '../../snapshot/backup/partition-backup.js'
import type { Archive } from '../../snapshot/backup/archive.js'
import type { OwedWorkFacts } from '../../telemetry/facts.js'
import type { Eviction } from './eviction.js'
import type { IdlePorts } from './idle-partitions.js'
import type { WakeScheduler } from './wake-scheduler.js'

interface OwedPorts extends Pick<IdlePorts, 'config' | 'host' | 'tasks' | 'onProblem'> {
  readonly archive: Archive | null
}

const uploadsMax = 4
/** Of the partitions, in an error. Its fields have all. */
const namedMax = 5

export class OwedWork {
  readonly #ports: OwedPorts
  readonly #eviction: Pick<Eviction, 'evict'>
  readonly #wakeScheduler: Pick<WakeScheduler, 'lateTimers'>

  constructor(
    ports: OwedPorts,
    eviction: Pick<Eviction, 'evict'>,
    wakeScheduler: Pick<WakeScheduler, 'lateTimers'>,
  ) {
    this.#ports = ports
    this.#eviction = eviction
    this.#wakeScheduler = wakeScheduler
  }

  /** One row for each duty, with the partition that has owed it for longest. */
  facts(): OwedWorkFacts[] {
    const [rows, nowMs] = [new Map<string, OwedWorkFacts>(), Date.now()]
    const add = (duty: OwedWorkFacts['duty'], partition: string, sinceMs: number): void => {
      const [known, ageMs] = [rows.get(duty), Math.max(0, nowMs - sinceMs)]
      const oldest = known !== undefined && known.ageMs >= ageMs ? known : { partition, ageMs }
      rows.set(duty, { ...oldest, duty, count: (known?.count ?? 0) + 1 })
    }
    for (const [partition, { duties, sinceMs }] of this.#ports.host.sleepers.owing())
      for (const duty of duties) add(duty, partition, sinceMs)
    for (const [partition, dueMs] of this.#wakeScheduler.lateTimers())
      add('timer', partition, dueMs)
    return [...rows.values()]
  }

  /** Opens the tenants that owe an upload, a few at a time, and reports those for which the time or the backup fails. Never rejects. */
  async drain(deadline: UploadDeadline): Promise<void> {
    const owing = this.#ports.host.sleepers.owing()
    const due = owing.filter(([, { duties }]) => duties.includes('upload')).map(([name]) => name)
    const missing = new Set(due)
    let failure: ClustorError | undefined
    const work = async (): Promise<void> => {
      for (let name = due.pop(); name !== undefined; name = due.pop()) {
        const partition = name
        // The first request shows an unreachable backup, before any tenant is opened for it.
        const probe = this.#probe(partition)
        const upload = (): Promise<void> => probe().then(() => this.#upload(partition))
        await deadline.run(upload, probe).then(
          () => missing.delete(partition),
          (error: unknown) => (failure ??= asClustorError(error)),
        )
      }
    }
    await Promise.all(Array.from({ length: uploadsMax }, work))
    if (failure !== undefined) this.#ports.onProblem(leftOut([...missing], failure))
  }

  async #upload(name: string): Promise<void> {
    const { host } = this.#ports
    {
      using _awake = host.sleepers.pin(name, 'a drain')
      await host.sleepers.reveal(name)
      const replica = host.get(name)
      if (replica?.subscriptions.hasLeader !== true)
        throw new ClustorError('ERR_UNAVAILABLE', `partition ${name} has no leader`)
      // Another leader uploads by itself.
      if (replica.activity.leads) await replica.snapshots.backUpLog()
    }
    await this.#eviction.evict(name)
  }

  /** The request is made once, however often the result is asked for. */
  #probe(partition: string): () => Promise<void> {
    const { archive, config, host, tasks } = this.#ports
    if (archive === null) return () => Promise.resolve()
    const backup = new PartitionBackup({
      archive,
      owner: { cluster: config.cluster, partition },
      keys: () => host.keys,
      line: () => ({ created: 0, epoch: 0 }),
      signal: tasks.signal,
    })
    let answer: Promise<void> | undefined
    return () => (answer ??= backup.probe())
  }
}

function leftOut(partitions: readonly string[], cause: ClustorError): ClustorError {
  const more = partitions.length > namedMax ? ` and ${partitions.length - namedMax} more` : ''
  const names = partitions.slice(0, namedMax).join(', ') + more
  const message = `the node is stopping, and the backups of the closed partitions ${names} may lack entries: ${cause.message}. Keep the data directory; the node uploads them after its next start`
  return new ClustorError('ERR_BACKUP_INCOMPLETE', message, { cause, fields: { partitions } })
}
