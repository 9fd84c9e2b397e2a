/** SQL blocks the node that runs it. A call that outlasts an election timeout loses its leader or its write lock, and would do so on
 *  every retry. So its node tells the voters, which then wait longer for a silent node. */
import type { Replica } from '../../replica/replica.js'
import { stallTicks } from '../../replica/settings.js'
import type { LogChoicePorts } from './log-choices.js'

type StallPorts = Pick<LogChoicePorts, 'config' | 'callReplica'>

const callTimeoutMs = 1_000
/** The caller of a longer command gives up in the end. A timer is repeated until it is in the log, so it has no such limit. */
const commandStallMsMax = 10_000

/** The stalls that one replica announces and expects. */
export class Stalls {
  /** Resolves when the voters know of the last stall; null if they do. */
  announcement: Promise<unknown> | null = null
  readonly #replica: Replica
  readonly #ports: StallPorts
  #expected = { durationMs: 0, untilMs: -Infinity }

  constructor(replica: Replica, ports: StallPorts) {
    this.#replica = replica
    this.#ports = ports
  }

  /** 0 unless a stall has lately been announced. */
  get expectedMs(): number {
    return performance.now() < this.#expected.untilMs ? this.#expected.durationMs : 0
  }

  noteBatch(durationMs: number, hasTimer: boolean): void {
    if (this.#looksLikeFailure(durationMs))
      this.#announce(hasTimer ? durationMs : Math.min(durationMs, commandStallMsMax))
  }

  /** A leader that stepped down after a transaction's statement would lose that transaction. */
  noteStatement(durationMs: number): void {
    if (durationMs >= this.#ports.config.options.loopStallMsMax / 2) this.#replica.excuseStall()
    if (this.#looksLikeFailure(durationMs)) this.#announce(durationMs)
  }

  /** Takes the announcement of any node, including this one. */
  expect(announcedMs: number): void {
    const [durationMs, memoryMs] = stallTicks(announcedMs, { tickMs: 1 })
    if (durationMs >= this.expectedMs)
      this.#expected = { durationMs, untilMs: performance.now() + memoryMs }
    this.#replica.expectStall(announcedMs)
  }

  #looksLikeFailure(durationMs: number): boolean {
    const { electionTimeoutMsMin, electionPatienceMs, peerSilenceMsMax } =
      this.#ports.config.options
    return (
      durationMs >= Math.min(electionTimeoutMsMin + electionPatienceMs, peerSilenceMsMax) * 0.75
    )
  }

  #announce(durationMs: number): void {
    const { partition, voters } = this.#replica.status()
    const request = { call: 'expect-stall', partition, durationMs: Math.ceil(durationMs) }
    const calls = voters.map((id) => this.#ports.callReplica(id, request, callTimeoutMs))
    this.announcement = Promise.allSettled(calls).then(() => (this.announcement = null))
  }
}
