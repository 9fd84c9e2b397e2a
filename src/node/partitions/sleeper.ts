import type { SleepNote } from '../replicas/sleep-note.js'
import type { SleepingService } from './sleeping-service.js'

/** `use`: a program's call. `work`: the node's own, or an operator's. `peer`: another replica is awake, and campaigns or leads. */
export type WakeCause = 'use' | 'work' | 'peer'

export interface Wake {
  readonly sinceMs: number
  cause: WakeCause
  /** Whether another replica is awake. Otherwise this one wakes the others, and campaigns. */
  isForPeer: boolean
  /** The peer for which it waits its turn has closed again. */
  isCancelled: boolean
  /** Resolves when the attempt to open the replica has ended. It never rejects. */
  opened: Promise<void>
}

/** A wake that takes longer is shown as a replica that is being opened. */
const hiddenMs = 5_000

/** What a node keeps of a partition that sleeps, or is being woken. */
export class Sleeper {
  /** Null if the node has had no room to open it since its start. */
  note: SleepNote | null
  /** The kind of its state machine, as clients name it. */
  readonly machine: string | null
  /** Holds the calls that wait for the wake. */
  service: SleepingService | null = null
  wake: Wake | null = null

  constructor(note: SleepNote | null, machine: string | null) {
    this.note = note
    this.machine = machine
  }

  /** Whether reports treat it as asleep: the moment without a leader that begins each wake is no problem. */
  get seemsAsleep(): boolean {
    return this.wake === null || performance.now() < this.wake.sinceMs + hiddenMs
  }

  /** Whether a caller may still be trying. */
  get isCalled(): boolean {
    return performance.now() < (this.service?.usedMs ?? -Infinity) + hiddenMs
  }
}
