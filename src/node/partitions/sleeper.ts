import type { SleepNote } from '../replicas/sleep-note.js'
import type { SleepingService } from './sleeping-service.js'

/** `use`: a program's call. `work`: the node's own, or an operator's. `peer`: another replica is awake, and campaigns or leads. */
export type WakeCause = 'use' | 'work' | 'peer'

export interface Wake {
  readonly sinceMs: number
  cause: WakeCause
  /** Resolves when the attempt to open the replica has ended. It never rejects. */
  readonly opened: Promise<void>
}

/** A wake that takes longer is shown as a replica that is being opened. */
const hiddenMs = 5_000

/** What a node keeps of a partition that sleeps, or is being woken. */
export class Sleeper {
  note: SleepNote
  /** Holds the calls that wait for the wake. */
  service: SleepingService | null = null
  wake: Wake | null = null

  constructor(note: SleepNote) {
    this.note = note
  }

  /** Whether reports treat it as asleep: the moment without a leader that begins each wake is no problem. */
  get seemsAsleep(): boolean {
    return this.wake === null || performance.now() < this.wake.sinceMs + hiddenMs
  }
}
