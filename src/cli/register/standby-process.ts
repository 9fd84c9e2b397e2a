/** What `standby` does to the process, from the node's thread: it holds the application back, and ends it when another is to run. */
import { ClustorError } from '../../base/errors.js'
import type { ApplicationEnding, Node, NodeRun } from '../../index.js'
import { loadAddon } from '../../native/addon.js'
import { abandonTransactions, isWaitedFor, standbyMountOf } from '../../node/databases/mounts.js'
import type { Mount } from '../../node/databases/mounts.js'
import { applicationsOf } from '../../node/standby/applications.js'
import { BlockedWatch } from './blocked-watch.js'
import type { Standby } from '../../node/standby/standby.js'
import { note, noteError, releaseMsOf } from './shared.js'
import type { ThreadData } from './shared.js'

/** EX_TEMPFAIL of sysexits.h. It is not 0, so that every service manager starts the process again. */
const replacedExitCode = 75
/** A deposed application may still answer from its caches, so its node gets little time to close. */
const deposedMs = 1_000
const firstNoteMs = 1_000
const obstacleNoteMs = 10_000

export class StandbyProcess {
  /** Resolves if the application has not ended in time after a request for a handover. */
  readonly overstayed: Promise<void>
  /** Set once the process must end with an error, whatever the application's thread does. */
  exitCode: number | null = null
  readonly #config: ThreadData
  #standby: Standby | null = null
  #blocked: BlockedWatch | null = null
  #onOverstay: () => void = () => undefined

  constructor(config: ThreadData) {
    this.#config = config
    this.overstayed = new Promise((resolve) => (this.#onOverstay = resolve))
  }

  /** Resolves with true when the application may begin, and with false if the node ends first. */
  async wait(node: Node, mounts: readonly Mount[], run: NodeRun): Promise<boolean> {
    const standby = applicationsOf(node).standBy(mounts.map(standbyMountOf), {
      failoverMs: this.#config.failoverMs,
      blockedMs: () => this.#blocked?.blockedMs ?? 0,
      onDeposed: (error) => this.#end(error, run, deposedMs),
      onHandover: (successor) => this.#handOver(successor),
    })
    this.#standby = standby
    const first = setTimeout(() => note(this.#waitingNote(node)), firstNoteMs)
    const later = setInterval(() => {
      const obstacle = standby.overdue?.obstacle ?? null
      if (obstacle !== null) note(`this standby cannot take over: ${obstacle}`)
    }, obstacleNoteMs)
    const isActive = await standby.activation
    clearTimeout(first)
    clearInterval(later)
    if (isActive) note(`${node.nodeId} is active, and starts the application`)
    return isActive
  }

  /** Call it when the application begins. */
  watch(mounts: readonly Mount[], run: NodeRun): void {
    const { turn, blockedMsMax } = this.#config
    this.#blocked = new BlockedWatch({
      hasTurned: () => Atomics.exchange(turn, 0, 0) === 1,
      isWaiting: () => mounts.some(isWaitedFor),
      blockedMsMax,
      onOverdue: (blockedMs) => {
        mounts.forEach(abandonTransactions)
        const message = `the application is ended, because its event loop has been blocked for ${blockedMs} ms (blockedMsMax)`
        // A standby begins sooner if the release is stored before the process ends.
        this.#end(
          new ClustorError('ERR_DEPOSED', message),
          run,
          releaseMsOf(this.#config) + deposedMs,
        )
      },
    })
  }

  async release(how: ApplicationEnding): Promise<void> {
    this.#blocked?.close()
    await this.#standby?.release(how, releaseMsOf(this.#config))
  }

  #waitingNote({ nodeId }: Node): string {
    const waits = `${nodeId} is a standby, and starts the application only when no other node runs it`
    if (this.#config.main !== null) return waits
    return `${waits}. If this script is a migrator, stop it, and name it in CLUSTOR_MIGRATOR`
  }

  #end(error: ClustorError, run: NodeRun, withinMs: number): void {
    noteError(error)
    this.exitCode = replacedExitCode
    setTimeout(() => loadAddon().mounts.endProcess(replacedExitCode), withinMs)
    const fail = (): void => run.fail(error)
    this.release('crashed').then(fail, fail)
  }

  #handOver(successor: string): void {
    note(`stopping the application, because an operator hands it over to ${successor}`)
    this.exitCode = replacedExitCode
    // On Windows the signal would end the process at once.
    if (process.platform === 'win32') this.#onOverstay()
    else process.kill(process.pid, 'SIGTERM')
    setTimeout(this.#onOverstay, this.#config.node.options.shutdownTimeoutMs)
  }
}
