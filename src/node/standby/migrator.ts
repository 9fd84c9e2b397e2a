/** A separate migrator with `migratorTakesOver` (docs/explanation/standby.md).
 *
 *      reading --first commit: fences every database--> active --release--> ended
 *
 *  Only at its commit does a transaction show that it changes anything. So the fence goes in under that transaction's write lock,
 *  and the transaction follows when the earlier application can no longer read. */
import { randomUUID } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'

import type { ApplicationEnding } from '../../apply/state-machine.js'
import { ClustorError } from '../../base/errors.js'
import { invariant } from '../../base/invariant.js'
import { changeFence } from '../../database/mount/change-fence.js'
import type { FenceWriter } from '../../database/mount/change-fence.js'
import { Deadline } from '../../database/mount/deadline.js'
import type { FirstCommit, FirstCommitter } from '../../database/mount/mount-server.js'
import type { Claim } from '../../database/standby/claim.js'
import { fenceOf, saveFence } from '../../database/standby/fence.js'
import type { ApplicationFence } from '../../database/standby/fence.js'
import { announcementCount } from './announcements.js'
import { claimOn } from './held-mount.js'
import type { Identity, StandbyMount, StandbyPorts } from './ports.js'
import { endedFence, fenceAfter } from './succession.js'

export type MigratedMount = Pick<StandbyMount, 'partition' | 'database'>

export interface MigratorSettings {
  readonly failoverMs: number
  /** Called once, before its first write. */
  readonly onTakeover: () => void
}

/** After a migration the other standbys may have an older version, so they leave its node this long to start the application. */
const ownStartMs = 30_000

export class Migrator {
  readonly #mounts: readonly MigratedMount[]
  readonly #settings: MigratorSettings
  readonly #ports: StandbyPorts
  readonly #identity: Identity
  /** By partition. */
  readonly #taken = new Map<string, { readonly generation: number; readonly claim: Claim }>()
  readonly #announcer: NodeJS.Timeout
  #activeSinceMs: number | null = null

  constructor(mounts: readonly MigratedMount[], settings: MigratorSettings, ports: StandbyPorts) {
    const { failoverMs } = settings
    this.#mounts = mounts
    this.#settings = settings
    this.#ports = ports
    this.#identity = { id: randomUUID(), failoverMs }
    this.#announcer = setInterval(() => this.#announce(), failoverMs / announcementCount).unref()
    ports.closing.addEventListener('abort', () => clearInterval(this.#announcer))
    for (const { database } of mounts)
      database.checkEachLock((machine) => this.#assertOnlyMigrator(fenceOf(machine)))
  }

  /** Commits the first change of one mount, as a `FirstCommitter`. */
  async commit(
    mount: MigratedMount,
    { draft, writer, deadline, isCurrent }: FirstCommit,
  ): ReturnType<FirstCommitter> {
    const { database, partition } = mount
    // No application can begin yet.
    if (!this.#ports.mayUse('standby') && fenceOf(database.machine) === null)
      return writer.commit(draft, deadline)
    if (this.#taken.size === this.#mounts.length && this.#delayMs === 0) {
      // A moved draft has the earlier fence.
      const finish: typeof draft.finish = (call) => {
        const fence = fenceOf(database.machine)
        invariant(fence !== null, 'P16', { partition })
        saveFence(call, fence)
      }
      return writer.commit({ ...draft, finish }, deadline)
    }
    this.#activeSinceMs ??= performance.now()
    // A transaction that can no longer commit deposes nobody.
    const writeOnBase: FenceWriter = (fence) =>
      writer.commit(
        { ...fence, adopt: (log, call) => isCurrent(log) && fence.adopt(log, call) },
        deadline,
      )
    const isFenced = !this.#taken.has(partition) && (await this.#take(mount, deadline, writeOnBase))
    writer.release()
    for (const other of this.#mounts)
      if (!this.#taken.has(other.partition)) await this.#take(other, deadline)
    await pause(Math.min(this.#delayMs + 1, deadline.leftMs / 2))
    return isFenced ? 'fenced' : 'waited'
  }

  /** Leaves its fences to the application of this node. If that cannot be stored in time, they expire like any other. */
  async release(how: ApplicationEnding, timeoutMs: number): Promise<void> {
    const activeSinceMs = this.#activeSinceMs
    for (const { claim } of this.#taken.values()) claim.end()
    if (activeSinceMs !== null) {
      const deadline = new Deadline(timeoutMs, this.#ports.closing)
      const ending = { how, atMs: Date.now(), ranMs: performance.now() - activeSinceMs }
      const releases = this.#mounts.map(({ partition }) =>
        changeFence(this.#ports.database(partition), deadline, (fence) => {
          if (fence?.id !== this.#identity.id || fence.ended !== undefined) return null
          const staleMs = this.#taken.get(partition)?.claim.delayMs ?? fence.staleMs
          const failoverMs = Math.max(fence.failoverMs, how === 'stopped' ? ownStartMs : 0)
          const successor = this.#ports.node
          return endedFence({ ...fence, failoverMs }, { ...ending, staleMs, successor })
        }),
      )
      await deadline.race(Promise.allSettled(releases))
    }
    clearInterval(this.#announcer)
  }

  get #delayMs(): number {
    return Math.max(0, ...Array.from(this.#taken.values(), ({ claim }) => claim.delayMs))
  }

  /** @returns false if another call has stored the fence. */
  async #take(mount: MigratedMount, deadline: Deadline, write?: FenceWriter): Promise<boolean> {
    const { partition, database } = mount
    const { node } = this.#ports
    const history = this.#ports.replica(partition)?.history() ?? null
    const own = { ...this.#identity, node, staleMs: 0, sinceMs: Date.now() }
    const change = (current: ApplicationFence | null): ApplicationFence | null => {
      if (this.#taken.has(partition)) return null
      const next = { ...fenceAfter(current, own), successor: node }
      return next.cause === 'silent' ? { ...next, cause: 'handover' } : next
    }
    const fence = await changeFence(database, deadline, change, write)
    if (fence === null) return false
    const { id, generation, staleMs: delayMs } = fence
    const onLoss = (): void => clearInterval(this.#announcer)
    const claim = claimOn(this.#ports, history, { partition, id, delayMs, onLoss })
    database.restrictTo(claim)
    if (this.#taken.size === 0) this.#settings.onTakeover()
    this.#taken.set(partition, { generation, claim })
    this.#announce()
    return true
  }

  #announce(): void {
    if (this.#taken.size === 0) return
    const databases = [...this.#taken]
      .map(([partition, { generation }]) => [partition, generation] as const)
      .sort(([left], [right]) => (left < right ? -1 : 1))
    this.#ports.announcements.send({ ...this.#identity, role: 'active', databases })
  }

  /** Nodes that start together would otherwise depose each other's migrators. Only a migrator names its own node as its successor.
   *  @throws ERR_UNAVAILABLE */
  #assertOnlyMigrator(fence: ApplicationFence | null): void {
    if (fence === null || fence.successor !== fence.node) return
    if (this.#ports.announcements.mayRunElsewhere(fence))
      throw new ClustorError('ERR_UNAVAILABLE', `the migrator on ${fence.node} is still running`)
  }
}
