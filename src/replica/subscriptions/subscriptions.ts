import type { Applier } from '../../apply/applier.js'
import type { StateMachine } from '../../apply/state-machine.js'
import { ClustorError } from '../../base/errors.js'
import { checkedHistory } from '../../base/history.js'
import { checkedPosition, invalidArgument } from '../../base/values.js'
import { LeaderContact } from './leader-contact.js'
import type { ReplicaLoop } from '../loop/loop.js'
import type { SubscribeOptions } from '../replica-api.js'
import type { ReplicaOptions } from '../replica-options.js'
import { changePages } from './subscription.js'
import type { Change, ChangeFeed, ChangeStart } from './subscription.js'

/** What subscriptions need of their replica. */
export interface SubscriptionParts {
  readonly options: Pick<
    ReplicaOptions<StateMachine>,
    'name' | 'log' | 'history' | 'settings' | 'ticks' | 'showsGroupEnds'
  >
  readonly loop: ReplicaLoop
  readonly applier: Applier
  readonly nextChange: () => Promise<void>
  readonly wake: () => void
}

type PageOptions = SubscribeOptions & Partial<Pick<ChangeStart, 'wantsProgress'>>

/** How often waiting subscriptions check their timeout while the replica has no leader. */
const checkMs = 100
/** A remote subscriber is sent away after this time without a leader, or after three elections if they take longer. */
const remoteTimeoutMsMin = 2_000

/** Starts the subscriptions of one replica, and ends those that wait while it has no leader. */
export class Subscriptions {
  readonly contact: LeaderContact
  readonly #parts: SubscriptionParts
  readonly #feed: ChangeFeed
  #waitingCount = 0
  #nextCheckMs = 0

  constructor(parts: SubscriptionParts) {
    const { options, loop, applier, wake } = parts
    this.#parts = parts
    this.contact = new LeaderContact(loop, options.settings)
    this.#feed = {
      name: options.name,
      log: options.log,
      source: loop.source,
      history: () => options.history?.() ?? null,
      skipped: () => applier.skipped,
      appliedIndex: () => applier.appliedIndex,
      showsGroupEnds: () => options.showsGroupEnds?.() ?? false,
      nextApplied: () => this.#nextApplied(),
      wake,
      count: (change) => (loop.source.subscriberCount += change),
      ended: () => loop.stopError,
    }
  }

  get openCount(): number {
    return this.#parts.loop.source.subscriberCount
  }

  /** Whether a leader is known and was heard lately. */
  get hasLeader(): boolean {
    return this.#parts.loop.leaderless.forMs === 0 && this.contact.lostMs === 0
  }

  tick(nowMs: number): void {
    this.contact.tick(nowMs)
    if (this.#waitingCount === 0 || this.contact.lostMs === 0 || nowMs < this.#nextCheckMs) return
    this.#nextCheckMs = nowMs + checkMs
    this.#parts.wake()
  }

  /** For a subscriber in this process. It cannot move, so it gets the whole timeout also when the leader was lost before. */
  local(
    options: SubscribeOptions,
    pace?: () => Promise<void>,
  ): AsyncGenerator<readonly Change[], void, undefined> {
    const { settings, ticks } = this.#parts.options
    const { leaderTimeoutMs = settings.requestTimeoutMs } = options
    if (typeof leaderTimeoutMs !== 'number' || !(leaderTimeoutMs > 0)) {
      throw invalidArgument('leaderTimeoutMs', leaderTimeoutMs, 'a positive number or Infinity')
    }
    const dueMs = ticks.nowMs() + leaderTimeoutMs
    return this.#pages(
      options,
      'keep',
      () => (ticks.nowMs() < dueMs ? null : this.#noLeader(leaderTimeoutMs)),
      pace,
    )
  }

  /** For a subscriber that can try another node. Its payloads are borrowed. @param pace see `changePages`. */
  remote(
    options: PageOptions,
    pace?: () => Promise<void>,
  ): AsyncGenerator<readonly Change[], void, undefined> {
    return this.#pages(options, 'borrow', () => this.remoteRefusal(), pace)
  }

  /** ERR_NO_LEADER if a remote subscriber should not wait here; otherwise null. */
  remoteRefusal(): ClustorError | null {
    const { electionTimeoutMsMax } = this.#parts.options.settings
    return this.#noLeader(Math.max(remoteTimeoutMsMin, 3 * electionTimeoutMsMax))
  }

  #pages(
    { from = 0, to, wantsProgress = false, history, signal }: PageOptions,
    ownership: ChangeStart['ownership'],
    stalled: () => ClustorError | null,
    pace?: () => Promise<void>,
  ): AsyncGenerator<readonly Change[], void, undefined> {
    const index = checkedPosition(from, 'from')
    const start = {
      from: index > 0 ? index : this.#feed.log.status().firstIndex,
      to: to === undefined ? Infinity : checkedPosition(to, 'to'),
      wantsProgress,
      history: history === undefined ? null : checkedHistory(history),
      signal,
      ownership,
      stalled,
    }
    return changePages(this.#feed, start, pace)
  }

  async #nextApplied(): Promise<void> {
    this.#waitingCount += 1
    try {
      await this.#parts.nextChange()
    } finally {
      this.#waitingCount -= 1
    }
  }

  #noLeader(timeoutMs: number): ClustorError | null {
    const { lostMs } = this.contact
    if (lostMs < timeoutMs) return null
    const { name: partition } = this.#parts.options
    const message = `this replica of partition ${partition} has not been following a leader for ${lostMs} ms and may lack newer entries; subscribe on another node, or run clustor why`
    return new ClustorError('ERR_NO_LEADER', message, { fields: { partition, lostMs } })
  }
}
