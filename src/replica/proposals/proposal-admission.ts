import type { SessionStamp } from '../../apply/command.js'
import type { ClustorError } from '../../base/errors.js'
import { AdmissionControl } from '../../flow/admission-control.js'
import type { Backlog } from '../../flow/admission-control.js'
import { PidAdmission, pidGains } from '../../flow/pid-admission.js'
import { busy, creditsOf, SharedRefusal, slowestStage } from '../../flow/throttle.js'
import type { Credits, Throttle, ThrottleReason } from '../../flow/throttle.js'
import { Tenants } from '../../flow/tenants.js'
import type { TenantLimits } from '../../flow/tenants.js'
import type { ProposalTimes } from './proposal-times.js'
import type { ProposalQueue, ProposalWaiter } from './proposals.js'
import { RefusedSessions } from './refused-sessions.js'
import type { ReplicaSettings } from '../settings.js'
import type { TickDriver } from '../ticks.js'

export interface AdmissionParts {
  readonly queue: ProposalQueue
  readonly times: ProposalTimes
  readonly ticks: Pick<TickDriver, 'nowMs'>
  readonly settings: Pick<ReplicaSettings, 'admissionMs' | 'flowControl' | 'profile'>
  /** What tenants may do; others have an equal share. */
  readonly tenants?: ReadonlyMap<string, TenantLimits>
}

/** Refuses what a leader would be late with. */
export class ProposalAdmission {
  readonly #parts: AdmissionParts
  #control: AdmissionControl
  readonly #tenants: Tenants
  readonly #shared = new SharedRefusal()
  readonly #sessions = new RefusedSessions()

  constructor(parts: AdmissionParts) {
    this.#parts = parts
    this.#control = controlOf(parts.settings)
    this.#tenants = new Tenants(parts.tenants ?? new Map())
  }

  /** Why the leader does not take a proposal now; null when it does.
   *  @param tenant whose it is; null for nobody's. */
  refusal(stamp: SessionStamp | null, tenant: string | null, nowMs: number): ClustorError | null {
    const earlier = this.#sessions.errorBefore(stamp)
    if (earlier !== null) return earlier
    const error = this.#throttle(stamp, tenant, nowMs)
    if (error === null) this.#sessions.accept(stamp)
    else this.#sessions.refuse(stamp, error)
    return error
  }

  /** Counts a proposal of a tenant until the returned waiter has passed its answer on. */
  follow(tenant: string, bytes: number, waiter: ProposalWaiter, nowMs: number): ProposalWaiter {
    this.#tenants.enter(tenant, bytes, nowMs)
    return {
      resolve: (result, position) => {
        this.#tenants.leave(tenant, bytes)
        waiter.resolve(result, position)
      },
      reject: (error, position) => {
        this.#tenants.leave(tenant, bytes)
        waiter.reject(error, position)
      },
    }
  }

  /** The state machine has applied a batch. */
  applied(): void {
    const { queue, ticks } = this.#parts
    const done = queue.takeDone()
    if (done.entries === 0) return
    const nowMs = ticks.nowMs()
    this.#control.done({ ...done, tookMs: nowMs - done.queuedMs }, queue.backlog, nowMs)
  }

  /** Changes the option `admissionMs`. The drain rate is measured again. */
  retarget(admissionMs: number): void {
    this.#control = controlOf({ ...this.#parts.settings, admissionMs })
  }

  leadershipLost(): void {
    this.#sessions.clear()
    this.#control.reset()
  }

  /** What would be taken now. */
  get credits(): Credits {
    const { room, entriesPerSecond } = this.#control
    const credits = creditsOf(this.#parts.queue.backlog, room, entriesPerSecond)
    return this.#control instanceof PidAdmission
      ? { ...credits, pidShare: this.#control.share }
      : credits
  }

  /** What holds a proposal back; null for nothing. */
  #throttle(stamp: SessionStamp | null, tenant: string | null, nowMs: number): ClustorError | null {
    const { queue } = this.#parts
    const { backlog } = queue
    const quotaMs = tenant === null ? 0 : this.#tenants.waitMs(tenant, nowMs)
    if (quotaMs > 0) return busy(this.#describe('TenantQuota', quotaMs, tenant))
    if (!queue.isFull) {
      if (this.#control.admits(backlog, nowMs)) return null
      // The oldest proposal of a session would only be sent again. Taking it lets every session advance, however large its payloads.
      if (stamp !== null && stamp.sequence === stamp.acknowledgedSequence + 1) return null
      if (this.#tenants.hasShare(tenant, backlog, this.#control.room)) return null
    }
    return this.#overload(backlog, tenant, nowMs)
  }

  #overload(backlog: Backlog, tenant: string | null, nowMs: number): ClustorError {
    const { times } = this.#parts
    const describe = (): Throttle =>
      this.#describe(slowestStage(times.latest), this.#control.retryAfterMs(backlog, nowMs), tenant)
    return tenant === null ? this.#shared.at(nowMs, describe) : busy(describe())
  }

  #describe(reason: ThrottleReason, retryAfterMs: number, tenant: string | null): Throttle {
    return { reason, retryAfterMs, ...this.credits, ...(tenant === null ? {} : { tenant }) }
  }
}

const controlOf = ({
  admissionMs,
  flowControl,
  profile,
}: AdmissionParts['settings']): AdmissionControl =>
  flowControl === 'pid' && admissionMs > 0
    ? new PidAdmission(admissionMs, pidGains[profile])
    : new AdmissionControl(admissionMs)
