import type { Message } from '../../raft/messages.js'
import type { ReplicaLoop } from '../loop/loop.js'
import type { ReplicaSettings } from '../settings.js'

type Loop = Pick<ReplicaLoop, 'role' | 'term' | 'clock' | 'diskError'>

/** A longer pause between two ticks is this process's own stall, and says nothing about the leader. */
const countedTicksMax = 10

/** Measures how long a replica has been without a leader that sends it entries. The leader that the core remembers does not tell:
 *  a learner or a removed replica never campaigns, and so never forgets it. */
export class LeaderContact {
  readonly #loop: Loop
  readonly #settings: Pick<ReplicaSettings, 'tickMs' | 'electionTimeoutMsMax'>
  #wasHeard = false
  #lastTickMs: number | null = null
  #silentMs = 0

  constructor(loop: Loop, settings: Pick<ReplicaSettings, 'tickMs' | 'electionTimeoutMsMax'>) {
    this.#loop = loop
    this.#settings = settings
  }

  /** 0 until the silence has lasted an election timeout. */
  get lostMs(): number {
    return this.#silentMs < this.#settings.electionTimeoutMsMax ? 0 : Math.round(this.#silentMs)
  }

  received({ kind, term }: Message): void {
    const isFromLeader =
      kind === 'heartbeat' || kind === 'append-entries' || kind === 'install-snapshot'
    if (isFromLeader && term >= this.#loop.term) this.#wasHeard = true
  }

  tick(nowMs: number): void {
    const { role, clock, diskError } = this.#loop
    const passedMs = nowMs - (this.#lastTickMs ?? nowMs)
    // A quiesced replica hears nothing by design; the transport wakes it when its leader becomes unreachable.
    // A follower with a full disk hears its leader, but takes no entries.
    const isFed = role === 'leader' || clock.isSilent || (this.#wasHeard && diskError === null)
    if (isFed) this.#silentMs = 0
    else this.#silentMs += Math.min(passedMs, countedTicksMax * this.#settings.tickMs)
    this.#wasHeard = false
    this.#lastTickMs = nowMs
  }
}
