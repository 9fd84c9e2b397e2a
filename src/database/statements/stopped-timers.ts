import type { TimerId } from '../../machine/metadata/timers.js'
import type { CallStopped } from '../../machine/storage/storage.js'

/** The pending timers whose SQL this replica has interrupted.
 *
 *  A leader is usually replaced before it interrupts a timer, and so cannot log its end. It does that when it leads again, without
 *  running the command. So an endless timer blocks each replica at most once. */
export class StoppedTimers {
  #stopped: { readonly timer: TimerId; readonly cause: CallStopped }[] = []

  causeOf({ key, serial }: TimerId): CallStopped | undefined {
    return this.#stopped.find(({ timer }) => timer.key === key && timer.serial === serial)?.cause
  }

  /** Also forgets the timers that have ended. */
  add(timer: TimerId, cause: CallStopped, isPending: (timer: TimerId) => boolean): void {
    this.#stopped = this.#stopped.filter((each) => isPending(each.timer))
    this.#stopped.push({ timer, cause })
  }
}
