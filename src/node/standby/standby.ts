/** One process of an application with `standby` (docs/explanation/standby.md).
 *
 *      waiting --fences every database--> active --release--> ended
 *
 *  It is never active twice: an application that has lost its role must end its process. */
import { randomUUID } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'

import type { ApplicationEnding } from '../../apply/state-machine.js'
import { ClustorError, messageOf } from '../../base/errors.js'
import { changeFence } from '../../database/mount/change-fence.js'
import { Deadline } from '../../database/mount/deadline.js'
import type { Claim, Loss } from '../../database/standby/claim.js'
import type { ApplicationFence } from '../../database/standby/fence.js'
import { announcementCount, generationIn } from './announcements.js'
import { claimOn, HeldMount } from './held-mount.js'
import type { Identity, StandbyMount, StandbyPorts } from './ports.js'
import { endedFence, fenceAfter } from './succession.js'
import { isSameFence, Vacancy } from './vacancy.js'

export interface StandbySettings {
  readonly failoverMs: number
  /** See BlockedWatch. Absent for an application that runs in the node's thread. */
  readonly blockedMs?: () => number
  /** Each is called at most once. Afterwards the process must end. */
  readonly onDeposed: (error: ClustorError) => void
  readonly onHandover: (successor: string) => void
}

interface Place {
  readonly mount: StandbyMount
  readonly vacancy: Vacancy
}

/** A fence that this process has stored. */
interface Taken {
  readonly mount: StandbyMount
  readonly fence: ApplicationFence
  readonly claim: Claim
}

const lookMs = 100

export class Standby {
  /** Resolves with true when the application may begin, and with false if it is released or its node closes first. */
  readonly activation: Promise<boolean>
  readonly #ports: StandbyPorts
  readonly #settings: StandbySettings
  readonly #identity: Identity
  /** Every node fences in the same order. */
  readonly #places: readonly Place[]
  readonly #ended = new AbortController()
  readonly #announcer: NodeJS.Timeout
  /** Empty until it is active. */
  #held: readonly HeldMount[] = []
  #hasTriedFence = false
  #activeSinceMs = Infinity
  #vacantSinceMs = performance.now()
  #obstacle: string | null = null
  #successor: string | null = null
  #loss: Loss | null = null

  constructor(mounts: readonly StandbyMount[], settings: StandbySettings, ports: StandbyPorts) {
    const { failoverMs } = settings
    this.#ports = ports
    this.#settings = settings
    this.#identity = { id: randomUUID(), failoverMs }
    this.#places = mounts
      .toSorted((left, right) => (left.partition < right.partition ? -1 : 1))
      .map((mount) => ({ mount, vacancy: new Vacancy(mount.partition, this.#identity, ports) }))
    this.#announcer = setInterval(() => this.#announce(), failoverMs / announcementCount).unref()
    ports.closing.addEventListener('abort', () => this.#end(), { signal: this.#ended.signal })
    this.activation = this.#wait()
  }

  get partitions(): string[] {
    return this.#places.map(({ mount }) => mount.partition)
  }

  /** Whether a proxy should send requests to this application. */
  get isActive(): boolean {
    return this.#held.length > 0 && this.#held.every(({ isConfirmed }) => isConfirmed)
  }

  get blockedMs(): number {
    return this.#settings.blockedMs?.() ?? 0
  }

  /** Null unless it waits although no application is active, for longer than a failover takes. */
  get overdue(): { readonly obstacle: string | null } | null {
    const isWaiting = this.#held.length === 0 && !this.#ended.signal.aborted
    const isLate = performance.now() - this.#vacantSinceMs > 2 * this.#identity.failoverMs
    return isWaiting && isLate ? { obstacle: this.#obstacle } : null
  }

  /** @throws (by rejection) why it could not take over now. */
  async assertReady(timeoutMs: number): Promise<void> {
    const deadline = new Deadline(timeoutMs, this.#ports.closing)
    for (const { vacancy } of this.#places) {
      const { partition, database } = vacancy
      await database.read(deadline)
      if (this.#ports.replica(partition)?.status().fence.isFrozen === true)
        throw new ClustorError('ERR_FROZEN', `the database ${partition} is frozen`)
    }
  }

  /** Stops its reads and writes, and lets a standby take over at once. If that cannot be stored in time, one does after `failoverMs`. */
  async release(given: ApplicationEnding, timeoutMs: number): Promise<void> {
    this.#end()
    const deadline = new Deadline(timeoutMs, this.#ports.closing)
    await deadline.race(this.activation)
    if (!this.#hasTriedFence || this.#loss?.kind === 'successor') return
    const successor = this.#successor
    const how = this.#loss?.kind ?? (successor === null ? given : 'handover')
    const ending = {
      how,
      successor,
      atMs: Date.now(),
      ranMs: performance.now() - this.#activeSinceMs,
    }
    const releases = this.#places.map(({ vacancy }, position) =>
      changeFence(vacancy.database, deadline, (fence) => {
        if (fence?.id !== this.#identity.id || fence.ended !== undefined) return null
        const staleMs = this.#held[position]?.claim.delayMs ?? fence.staleMs
        return endedFence(fence, { ...ending, staleMs })
      }),
    )
    await deadline.race(Promise.allSettled(releases))
  }

  #end(): void {
    this.#ended.abort()
    clearInterval(this.#announcer)
    for (const held of this.#held) held.end()
  }

  async #wait(): Promise<boolean> {
    const isEnded = (): boolean => this.#ended.signal.aborted
    this.#announce()
    while (!isEnded()) {
      try {
        const taken = (await this.#isVacant()) && !isEnded() ? await this.#fenceAll() : null
        this.#obstacle = null
        if (taken !== null && !isEnded()) {
          this.#activate(taken)
          // Its first write must not time out while its predecessor may still read.
          const excessMs = Math.max(
            ...taken.map(({ claim, mount }) => claim.delayMs - mount.timeoutMs / 2),
          )
          if (excessMs > 0) await pause(excessMs, undefined, { signal: this.#ended.signal })
          return true
        }
      } catch (error) {
        this.#obstacle = messageOf(error)
      }
      if (!isEnded()) await pause(lookMs)
    }
    return false
  }

  async #isVacant(): Promise<boolean> {
    this.#ports.assertGateOpen()
    const vacancies = this.#places.map(({ vacancy }) => vacancy)
    const looks = await Promise.allSettled(vacancies.map((vacancy) => vacancy.look()))
    if (vacancies.some(({ isOccupied }) => isOccupied)) this.#vacantSinceMs = performance.now()
    for (const look of looks) if (look.status === 'rejected') throw look.reason
    return looks.every((look) => look.status === 'fulfilled' && look.value)
  }

  /** @returns null if another node was faster. */
  async #fenceAll(): Promise<Taken[] | null> {
    this.#hasTriedFence = true
    const all: Taken[] = []
    for (const place of this.#places) {
      const taken = await this.#fence(place)
      if (taken === null) return null
      all.push(taken)
    }
    return all
  }

  async #fence({ mount, vacancy }: Place): Promise<Taken | null> {
    const { node, closing } = this.#ports
    const { partition, staleMs, timeoutMs } = mount
    const { database, fence: expected } = vacancy
    const history = this.#ports.replica(partition)?.history() ?? null
    const own = { ...this.#identity, node, staleMs, sinceMs: Date.now() }
    const fence = await changeFence(database, new Deadline(timeoutMs, closing), (current) =>
      isSameFence(current, expected) ? fenceAfter(current, own) : null,
    )
    if (fence === null) return null
    const claim = claimOn(this.#ports, history, {
      partition,
      id: fence.id,
      delayMs: expected?.staleMs ?? 0,
      onLoss: (loss, error) => this.#lose(loss, error),
    })
    return { mount, fence, claim }
  }

  #activate(taken: readonly Taken[]): void {
    this.#activeSinceMs = performance.now()
    this.#held = taken.map(
      ({ mount, claim, fence }) => new HeldMount(mount, claim, fence, this.#ports),
    )
    this.#announce()
    for (const held of this.#held)
      held.confirmRepeatedly((node) => this.#handOver(node)).catch(this.#ports.onProblem)
  }

  #announce(): void {
    const { announcements } = this.#ports
    if (this.#held.length === 0) {
      const databases = this.partitions.map((partition) => [partition, 0] as const)
      if (this.#obstacle === null)
        announcements.send({ ...this.#identity, role: 'standby', databases })
      return
    }
    this.#lookForSuccessor()
    if (this.#held.map((held) => held.checkUsable()).includes(false)) return
    const databases = this.#held.map(
      ({ mount, fence }) => [mount.partition, fence.generation] as const,
    )
    announcements.send({ ...this.#identity, role: 'active', databases })
  }

  /** A replica that has stopped would never show the successor's fence. */
  #lookForSuccessor(): void {
    for (const { mount, fence, claim, isConfirmed } of this.#held) {
      const successor = this.#ports.announcements
        .recent()
        .find((heard) => (generationIn(heard, mount.partition) ?? 0) > fence.generation)
      if (successor !== undefined && !isConfirmed)
        claim.lose({ kind: 'successor', node: successor.node })
    }
  }

  #handOver(successor: string): void {
    const isFirst = this.#successor === null
    this.#successor = successor
    if (isFirst) this.#settings.onHandover(successor)
  }

  #lose(loss: Loss, error: ClustorError): void {
    if (this.#ended.signal.aborted) return
    this.#loss = loss
    this.#end()
    this.#settings.onDeposed(error)
  }
}
