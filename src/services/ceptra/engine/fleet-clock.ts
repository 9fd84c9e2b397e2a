// The event time of a bundle with many senders. The watermark is that of the slowest active sender, and it goes back for a sender
// that appears behind it. Lanes that have been evaluated further protect themselves against the older events.
import type { Bundle } from '../language/bundle.js'
import type { TimePolicy } from '../language/time-policy.js'
import type { ClockState, PipelineClock } from './clock.js'
import { EventClock, finite } from './clock.js'
import { futureMs } from './entry-events.js'
import type { Account } from './memory.js'
import type { Sender, SendersState } from './senders.js'
import { Senders } from './senders.js'

/** What a `FleetClock` has beside its `ClockState`. Plain data. */
export interface FleetState {
  readonly frontWatermark: number | null
  readonly timing: Timing
  readonly senders: SendersState
}

interface Timing {
  /** The sum of all ticks. */
  uptimeMs: number
  /** How far events have moved the front. A jump counts as `idle` at most, so one stray event makes nobody look silent. */
  progressMs: number
  /** The uptime at which an event last moved the front. */
  movedAtMs: number
  /** The outage for whose backlogs the watermark waits, and the uptime at which that ends. */
  outage: { readonly durationMs: number; readonly untilMs: number } | null
  /** Since when the slowest sender has been more than `lag` behind, and has not come closer than it was then. */
  overdue: { readonly sinceMs: number; readonly distanceMs: number } | null
  /** While this is set, nobody waits for events that are more than `lag` behind; in an `isolated` version, only for those of senders
   *  with `isCutOff`. It names the last sender of one. */
  cutOff: { readonly sender: string; readonly atMs: number } | null
  /** Of an `isolated` version: how far the newest event was ahead of the leader's clock. */
  aheadMs?: number
}

/** What the watermark waits for, for reports. */
export interface SenderStatus {
  readonly active: number
  readonly known: number
  /** The sender that holds the watermark, and how far it is behind the newest event. */
  readonly slowest: { readonly name: string; readonly behindMs: number } | null
  /** A sender that has been more than `lag` behind for too long; its events are late. */
  readonly cutOff: string | null
  /** How much longer the watermark waits for backlogs after an outage. */
  readonly graceMs: number
}

/** The delays of a shipper that keeps pace differ by no more than this. */
const steadyMs = 15_000
/** Delays are measured in ticks, so they vary by this much even at a constant pace. */
const tickJitterMs = 1_500

const startTiming = (): Timing => ({
  uptimeMs: 0,
  progressMs: 0,
  movedAtMs: 0,
  outage: null,
  overdue: null,
  cutOff: null,
})

export class FleetClock implements PipelineClock {
  readonly #policy: TimePolicy
  /** The clock of the most advanced sender. */
  readonly #front: EventClock
  readonly #senders: Senders
  readonly #isIsolated: boolean
  readonly #cutsOffEarly: boolean
  #timing = startTiming()
  watermark = -Infinity

  constructor({ time: policy, dialect }: Pick<Bundle, 'time' | 'dialect'>, memory: Account) {
    this.#isIsolated = dialect.isolated === true
    this.#cutsOffEarly = dialect.runs === true
    this.#policy = policy
    this.#front = new EventClock(policy.latenessMs)
    this.#senders = new Senders(memory)
  }

  get newest(): number {
    return this.#front.newest
  }

  get oldest(): number {
    return this.#front.oldest
  }

  get reached(): number {
    return this.#front.reached
  }

  get ahead(): number | null {
    return this.#front.ahead
  }

  get present(): number {
    return this.#front.present
  }

  get confirmed(): number {
    return Math.min(this.#front.confirmed, this.watermark)
  }

  /** Whether a sender or an outage keeps the watermark behind that of the most advanced sender. */
  get isHeld(): boolean {
    return this.watermark < this.#front.watermark
  }

  /** Whether ticks must measure the silence of senders. */
  get needsTicks(): boolean {
    return this.#timing.outage !== null || this.#holdAt() < Infinity
  }

  /** The duration of the outage for whose backlogs the watermark waits; 0 for none. */
  get outageMs(): number {
    return this.#timing.outage?.durationMs ?? 0
  }

  get status(): SenderStatus {
    const { slowest, activeCount } = this.#senders
    const { outage, uptimeMs, cutOff } = this.#timing
    const isHolding = slowest !== undefined && activeCount > 1 && this.isHeld && outage === null
    return {
      active: activeCount,
      known: this.#senders.knownCount,
      slowest: isHolding ? { name: slowest.name, behindMs: this.newest - slowest.time } : null,
      cutOff: cutOff?.sender ?? null,
      graceMs: outage === null ? 0 : outage.untilMs - uptimeMs,
    }
  }

  isCutOff(name: string): boolean {
    return this.#senders.get(name)?.isCutOff === true
  }

  /** Whether an event is in order for a sender that the watermark no longer waits for. */
  isDetached(name: string, timeMs: number): boolean {
    const sender = this.#senders.get(name)
    if (timeMs - (sender?.setBack?.sinceMs ?? Infinity) > 2 * steadyMs) return true
    return sender?.isCutOff === true && timeMs >= sender.time - this.#policy.latenessMs
  }

  /** Notes an event. @returns false when it is behind the watermark, and its sender cannot take the watermark back to it. */
  observe(timeMs: number, leaderMs: number, name: string): boolean {
    const front = this.#front
    const timing = this.#timing
    const senders = this.#senders
    const { idleMs, lagMs } = this.#policy
    const { newest } = front
    const known = senders.get(name)
    if (known !== undefined && this.#protectsOthers) this.#noteSetBack(known, timeMs, leaderMs)
    if (known?.overdue !== undefined) this.#reprieve(known, known.overdue.delayMs, timeMs)
    const isCutOff = timing.cutOff !== null && (!this.#isIsolated || known?.isCutOff === true)
    if (isCutOff && timeMs < Math.min(newest - lagMs, this.watermark)) {
      timing.cutOff = { sender: name, atMs: timing.uptimeMs }
      if (known?.isCutOff === true) known.time = Math.max(known.time, timeMs)
      return false
    }
    // A sender whose clock stands still or has jumped back must not keep time from passing for the others.
    const isStuck = this.#protectsOthers && timeMs <= (known?.time ?? -Infinity)
    const isBehind = !(isStuck
      ? front.observeQuietly(timeMs, leaderMs)
      : front.observe(timeMs, leaderMs))
    if (front.newest > newest) {
      timing.progressMs += Math.min(front.newest - newest, idleMs)
      timing.movedAtMs = timing.uptimeMs
      if (this.#isIsolated) timing.aheadMs = Math.max(0, Math.min(timeMs - leaderMs, futureMs))
    }
    const sender = known ?? senders.add(name)
    if (sender !== undefined && timeMs > sender.time) {
      sender.time = timeMs
      sender.isBehind = isBehind
      sender.isCutOff = undefined
      sender.heardAtUptimeMs = timing.uptimeMs
      sender.heardAtProgressMs = timing.progressMs
      senders.activate(sender)
    }
    this.#update()
    if (timeMs < this.watermark) return false
    if (timeMs < front.oldest && timeMs >= front.oldest - lagMs) front.oldest = timeMs
    return true
  }

  tick(elapsedMs: number, options: { hasTimers: boolean }): void {
    const timing = this.#timing
    this.#front.tick(elapsedMs, options)
    timing.uptimeMs += elapsedMs
    if (timing.uptimeMs >= (timing.outage?.untilMs ?? Infinity)) timing.outage = null
    const heardBeforeMs = timing.uptimeMs - this.#policy.idleMs
    this.#senders.deactivateAll(({ heardAtUptimeMs }) => heardAtUptimeMs < heardBeforeMs)
    if (timing.outage === null) this.#limitLag()
    this.#update()
  }

  /** Holds the watermark after an outage: shippers retry at their own pace, and some deliver their newest events first. */
  awaitBacklogs(outageMs: number): void {
    const timing = this.#timing
    const durationMs = this.outageMs + outageMs
    const waitMs = Math.min(durationMs, this.#policy.graceMs)
    if (waitMs > 0) timing.outage = { durationMs, untilMs: timing.uptimeMs + waitMs }
  }

  /** Moves the watermark. A sender that is behind takes it back at the next event or tick. */
  force(watermark: number): void {
    this.#front.force(watermark)
    this.watermark = Math.max(this.watermark, watermark)
  }

  catchUp(watermark: number): void {
    this.#front.catchUp(watermark)
    this.#update()
  }

  watermarkAt(leaderMs: number): number {
    return this.#front.watermarkAt(leaderMs)
  }

  save(): ClockState {
    return { ...this.#front.save(), watermark: finite(this.watermark) }
  }

  saveFleet(): FleetState {
    const frontWatermark = finite(this.#front.watermark)
    return { frontWatermark, timing: { ...this.#timing }, senders: this.#senders.save() }
  }

  /** Without `fleet`, all senders are forgotten. */
  load(state: ClockState, fleet?: FleetState): void {
    this.#front.load({ ...state, watermark: fleet?.frontWatermark ?? state.watermark })
    this.watermark = state.watermark ?? -Infinity
    this.#timing = { ...(fleet?.timing ?? startTiming()) }
    this.#senders.load(fleet?.senders ?? { serial: 0, active: [], idle: [] })
  }

  #update(): void {
    const { outage, progressMs } = this.#timing
    const { lagMs, idleMs, latenessMs } = this.#policy
    const senders = this.#senders
    // A file is read faster than ticks pass, so silence is also measured by how far the other senders have come.
    const heardBeforeMs = outage === null ? progressMs - Math.max(lagMs, idleMs) : -Infinity
    while (senders.slowest !== undefined && senders.slowest.heardAtProgressMs < heardBeforeMs) {
      senders.deactivate(senders.slowest)
    }
    const watermark = Math.min(this.#ceiling(), this.#holdAt() - latenessMs)
    this.watermark = outage === null ? watermark : Math.min(this.watermark, watermark)
  }

  #noteSetBack(sender: Sender, timeMs: number, leaderMs: number): void {
    const distanceMs = leaderMs - timeMs
    if (timeMs >= sender.time - this.#policy.lagMs && sender.setBack === undefined) return
    if (timeMs >= sender.time) sender.setBack = undefined
    else if (Math.abs(distanceMs - (sender.setBack?.distanceMs ?? Infinity)) > steadyMs) {
      sender.setBack = { distanceMs, sinceMs: timeMs }
    }
  }

  get #protectsOthers(): boolean {
    return this.#isIsolated && this.#senders.knownCount > 1
  }

  /** The watermark if no sender holds it. A clock that is a few seconds fast must not end the timers of idle senders early. */
  #ceiling(): number {
    const { watermark } = this.#front
    if (!this.#protectsOthers) return watermark
    return Math.max(watermark - (this.#timing.aheadMs ?? 0), Math.min(this.watermark, watermark))
  }

  /** A sole sender that keeps up has nobody to hold back, so time passes while it is silent. */
  #holdAt(): number {
    const { slowest, activeCount } = this.#senders
    return slowest === undefined || (activeCount === 1 && !slowest.isBehind)
      ? Infinity
      : slowest.time
  }

  /** A sender gets a new `idle` when it returns from a silence, or begins to catch up after it was cut off. */
  #reprieve(sender: Sender, delayMs: number, timeMs: number): void {
    const isCatchingUp = this.#timing.uptimeMs - timeMs < delayMs - this.#policy.idleMs
    if (sender.position >= 0 || (sender.isCutOff === true && !isCatchingUp)) return
    sender.overdue = undefined
    sender.isCutOff = undefined
  }

  /** Stops waiting for each sender that has been more than `lag` behind live senders for `idle`, and has not come closer. */
  #cutOffOverdue(): void {
    const timing = this.#timing
    const { uptimeMs, movedAtMs } = timing
    const { lagMs, idleMs } = this.#policy
    const gainMsMin = Math.max(tickJitterMs, idleMs / 10)
    const cut = this.#senders.deactivateAll((sender) => {
      const { time, heardAtUptimeMs, overdue } = sender
      const delayMs = heardAtUptimeMs - time
      if (this.newest - time <= lagMs) sender.overdue = undefined
      else if (overdue === undefined || delayMs < overdue.delayMs - gainMsMin)
        sender.overdue = { sinceMs: heardAtUptimeMs, delayMs }
      const sinceMs = sender.overdue?.sinceMs ?? Infinity
      // A sender that has not been heard again has shown no pace, and becomes idle anyway.
      return uptimeMs - sinceMs >= idleMs && Math.min(heardAtUptimeMs, movedAtMs) > sinceMs
    })
    for (const sender of cut) sender.isCutOff = true
    if (cut[0] !== undefined) timing.cutOff = { sender: cut[0].name, atMs: uptimeMs }
  }

  /** A sender with a wrong clock would delay the alerts of all others for ever. */
  #limitLag(): void {
    const timing = this.#timing
    const { uptimeMs, movedAtMs, cutOff } = timing
    const { lagMs, idleMs } = this.#policy
    const { slowest } = this.#senders
    const isFrontAlive = uptimeMs - movedAtMs < lagMs
    if (cutOff !== null && (!isFrontAlive || uptimeMs - cutOff.atMs > lagMs)) timing.cutOff = null
    if (this.#cutsOffEarly) {
      if (isFrontAlive) this.#cutOffOverdue()
      return
    }
    const distanceMs = this.newest - (slowest?.time ?? Infinity)
    if (slowest === undefined || distanceMs <= lagMs || !isFrontAlive) timing.overdue = null
    else if (timing.overdue === null || distanceMs < timing.overdue.distanceMs - idleMs) {
      timing.overdue = { sinceMs: uptimeMs, distanceMs }
    } else if (uptimeMs - timing.overdue.sinceMs >= lagMs) {
      timing.cutOff = { sender: slowest.name, atMs: uptimeMs }
      const overdue = this.#senders.deactivateAll(({ time }) => time < this.newest - lagMs)
      if (this.#isIsolated) for (const sender of overdue) sender.isCutOff = true
    }
  }
}
