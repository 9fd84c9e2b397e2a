/** Which logs this node has had. An empty log may vote from its first entry only if the node never had another one for that partition:
 *  otherwise it could outvote the replicas that hold the data (docs/explanation/replica-loss.md, "A missing or stale log"). */
import type { ClusterMembers } from '../members/cluster-members.js'
import { firstEpoch } from '../members/log-epoch.js'
import type { LogRecord } from '../members/node-file.js'

/** Keeps the field `logs` of `node.json`. Every change is durable when it resolves. */
export class KnownLogs {
  readonly #members: Pick<ClusterMembers, 'record' | 'updateLogs' | 'version'>
  /** Changed in place, because a copy takes as long as there are partitions. It inherits nothing, so any name is a plain key. */
  readonly #logs = Object.create(null) as Record<string, LogRecord>
  #written: Promise<void> = Promise.resolve()

  constructor(members: Pick<ClusterMembers, 'record' | 'updateLogs' | 'version'>) {
    const { logs, held } = members.record
    // An older version recorded only what `_control` had placed here.
    const placed = Object.entries(members.version > 0 ? { ...held, _control: 0 } : {})
    this.#members = members
    const known = logs ?? Object.fromEntries(placed.map(([name, created]) => [name, { created }]))
    Object.assign(this.#logs, known)
  }

  /** To be called before `held` changes: from then on it also names partitions that have no log yet. */
  save(): Promise<void> {
    return this.#members.record.logs === undefined ? this.#write() : Promise.resolve()
  }

  get(name: string, created: number): LogRecord | undefined {
    const record = this.#logs[name]
    return record?.created === created ? record : undefined
  }

  /** The log exists. To be awaited before its replica takes part in the partition. */
  async noteOpened(name: string, created: number, openedEpoch: number): Promise<void> {
    const record = this.get(name, created)
    const epoch = Math.max(firstEpoch, openedEpoch)
    if (
      record !== undefined &&
      record.isReleased !== true &&
      (record.epoch ?? firstEpoch) === epoch
    ) {
      await this.#written.catch(() => this.#write())
      return
    }
    const { isReleased: _isReleased, epoch: _epoch, ...kept } = record ?? { created }
    await this.#put(name, epoch === firstEpoch ? kept : { ...kept, epoch })
  }

  /** The partition has gone on in a later epoch, so a log of an earlier one must not open again. */
  noteEpoch(name: string, created: number, epoch: number): Promise<void> {
    const epochMin = Math.max(epoch, this.get(name, created)?.epochMin ?? 0)
    return this.#put(name, { created, epochMin })
  }

  /** The earlier log counts for nothing any more, and an empty one may take its place.
   *  @param epochMin of the leader that released it; 0 if that is not known. */
  noteReleased(name: string, created: number, epochMin: number): Promise<void> {
    return this.#put(name, { created, epochMin, isReleased: true })
  }

  /** Drops the records of partitions that cannot come back. */
  async prune(isGone: (name: string, created: number) => boolean): Promise<void> {
    const gone = Object.entries(this.#logs).filter(([name, { created }]) => isGone(name, created))
    for (const [name] of gone) Reflect.deleteProperty(this.#logs, name)
    if (gone.length > 0) await this.#write(gone.map(([name]) => name))
  }

  #put(name: string, record: LogRecord): Promise<void> {
    this.#logs[name] = record
    return this.#write([name])
  }

  #write(changed: readonly string[] = []): Promise<void> {
    return (this.#written = this.#members.updateLogs(this.#logs, changed))
  }
}
