/** Which logs this node has had. An empty log may vote from its first entry only if the node never had another one for that partition:
 *  otherwise it could outvote the replicas that hold the data (docs/explanation/replica-loss.md, "A missing or stale log"). */
import type { ClusterMembers } from '../members/cluster-members.js'
import { firstEpoch } from '../members/log-epoch.js'
import type { LogRecord } from '../members/node-file.js'

/** Keeps the field `logs` of `node.json`. Every change is durable when it resolves. */
export class KnownLogs {
  readonly #members: Pick<ClusterMembers, 'record' | 'update' | 'version'>
  #logs: Readonly<Record<string, LogRecord>>
  #written: Promise<void> = Promise.resolve()

  constructor(members: Pick<ClusterMembers, 'record' | 'update' | 'version'>) {
    const { logs, held } = members.record
    // An older version recorded only what `_control` had placed here.
    const placed = Object.entries(members.version > 0 ? { ...held, _control: 0 } : {})
    this.#members = members
    this.#logs = logs ?? Object.fromEntries(placed.map(([name, created]) => [name, { created }]))
  }

  /** To be called before `held` changes: from then on it also names partitions that have no log yet. */
  save(): Promise<void> {
    return this.#members.record.logs === undefined ? this.#put(this.#logs) : Promise.resolve()
  }

  get(name: string, created: number): LogRecord | undefined {
    const record = Object.hasOwn(this.#logs, name) ? this.#logs[name] : undefined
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
      await this.#written.catch(() => this.#put(this.#logs))
      return
    }
    const { isReleased: _isReleased, epoch: _epoch, ...kept } = record ?? { created }
    await this.#put({ ...this.#logs, [name]: epoch === firstEpoch ? kept : { ...kept, epoch } })
  }

  /** The partition has gone on in a later epoch, so a log of an earlier one must not open again. */
  noteEpoch(name: string, created: number, epoch: number): Promise<void> {
    const epochMin = Math.max(epoch, this.get(name, created)?.epochMin ?? 0)
    return this.#put({ ...this.#logs, [name]: { created, epochMin } })
  }

  /** The earlier log counts for nothing any more, and an empty one may take its place.
   *  @param epochMin of the leader that released it; 0 if that is not known. */
  noteReleased(name: string, created: number, epochMin: number): Promise<void> {
    return this.#put({ ...this.#logs, [name]: { created, epochMin, isReleased: true } })
  }

  /** Drops the records of partitions that cannot come back. */
  async prune(isGone: (name: string, created: number) => boolean): Promise<void> {
    const all = Object.entries(this.#logs)
    const kept = all.filter(([name, { created }]) => !isGone(name, created))
    if (kept.length < all.length) await this.#put(Object.fromEntries(kept))
  }

  #put(logs: Readonly<Record<string, LogRecord>>): Promise<void> {
    this.#logs = logs
    return (this.#written = this.#members.update({ logs }))
  }
}
