/** Measures from the node's thread for how long the application's event loop has not turned. */

interface BlockedWatchPorts {
  /** Whether the event loop has turned since the last call. It tells that every `turnReportMs`. */
  readonly hasTurned: () => boolean
  /** Whether a connection waits for a mount. That has its own time limit, and is no fault of the application. */
  readonly isWaiting: () => boolean
  /** 0 for no limit. */
  readonly blockedMsMax: number
  /** Called once, which ends the watch. */
  readonly onOverdue: (blockedMs: number) => void
}

export const turnReportMs = 500
/** Only samples are counted, so that a suspension of the whole process counts as one of them. */
const sampleMs = 250

export class BlockedWatch {
  readonly #ports: BlockedWatchPorts
  readonly #timer: NodeJS.Timeout
  #blockedMs = 0

  constructor(ports: BlockedWatchPorts) {
    this.#ports = ports
    this.#timer = setInterval(() => this.#sample(), sampleMs).unref()
  }

  get blockedMs(): number {
    return this.#blockedMs
  }

  close(): void {
    clearInterval(this.#timer)
    this.#blockedMs = 0
  }

  #sample(): void {
    const { hasTurned, isWaiting, blockedMsMax, onOverdue } = this.#ports
    if (hasTurned()) this.#blockedMs = 0
    else if (!isWaiting()) this.#blockedMs += sampleMs
    const { blockedMs } = this
    if (blockedMsMax === 0 || blockedMs < blockedMsMax) return
    this.close()
    onOverdue(blockedMs)
  }
}
