/** Lists the backups of sleeping partitions in turn, as a leader does for an open one. Only a leader can upload what is missing. */
import { ClustorError } from '../../base/errors.js'
import type { NodeConfig } from '../../config/node-config.js'
import type { Archive } from '../../snapshot/backup/archive.js'
import { planRestore } from '../../snapshot/backup/catalogue.js'
import { PartitionBackup } from '../../snapshot/backup/partition-backup.js'
import type { TaskGroup } from '../common/task-group.js'
import type { PartitionHost } from '../partitions/partition-host.js'
import type { SleepNote } from '../replicas/sleep-note.js'
import type { WakeScheduler } from './wake-scheduler.js'

interface AuditPorts {
  readonly config: NodeConfig
  readonly tasks: TaskGroup
  readonly archive: Archive
  readonly host: Pick<PartitionHost, 'sleepers' | 'keys'>
}

const roundMs = 10_000
/** A round ends after this many intact backups, because a bucket charges for each listing. So it finds all after a total loss. */
const intactPerRound = 4

export class BackupAudit {
  readonly #ports: AuditPorts
  readonly #wakeScheduler: WakeScheduler
  /** The partitions that are left in this pass. */
  #pending: string[] = []

  constructor(ports: AuditPorts, wakeScheduler: WakeScheduler) {
    this.#ports = ports
    this.#wakeScheduler = wakeScheduler
  }

  start(): void {
    this.#ports.tasks.every('check the backups of sleeping partitions', roundMs, () =>
      this.#round(),
    )
  }

  async #round(): Promise<void> {
    const { sleepers } = this.#ports.host
    if (this.#pending.length === 0) this.#pending = sleepers.notes().map(([name]) => name)
    for (let intactCount = 0; intactCount < intactPerRound;) {
      const name = this.#pending.pop()
      if (name === undefined) return
      const note = sleepers.noteOf(name)
      if (note === undefined || !this.#wakeScheduler.isResponsibleFor(name, note)) continue
      if (await this.#isRestorable(name, note)) intactCount += 1
      else this.#wakeScheduler.enqueue(name)
    }
  }

  /** @throws ERR_BACKUP_UNAVAILABLE */
  async #isRestorable(partition: string, { created, anchor }: SleepNote): Promise<boolean> {
    const { archive, config, host, tasks } = this.#ports
    const listing = await new PartitionBackup({
      archive,
      owner: { cluster: config.cluster, partition },
      keys: () => host.keys,
      line: () => ({ created, epoch: anchor.epoch }),
      signal: tasks.signal,
    }).catalogue()
    try {
      return planRestore(listing, {}).index >= anchor.index
    } catch (error) {
      if (error instanceof ClustorError) return false
      throw error
    }
  }
}
