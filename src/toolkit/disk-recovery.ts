/** Restarts a program whose replica a disk error has stopped (docs/reference/service.md). The node cannot reopen such a replica by
 *  itself, because the program holds its machine, or keeps replicated state in files of its own. */
import { randomInt } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'

import { Backoff } from '../base/backoff.js'
import type { ClustorError } from '../base/errors.js'
import type { Node } from '../node/node.js'
import { probationMs } from '../node/replicas/reopening.js'
import { mayPass } from '../node/replicas/stop-causes.js'
import type { NodeProgram, NodeRun, RunNodeOptions } from '../node/run-node.js'
import { keysOf, warnUnknown } from '../options/check.js'
import type { Partition } from '../replica/replica.js'
import { asStopError } from '../replica/stop-errors.js'
import type { Reason } from '../telemetry/explanations.js'

export interface DiskRecoveryOptions {
  /** Hears each disk error, and the delay until the next attempt to open the program. */
  readonly onRestart?: (error: ClustorError, delayMs: number) => void
}

/** One run of the program, from `open` to `close`. */
interface Run {
  readonly handle: NodeRun
  /** The timer of a restart; null until a disk error asks for one. */
  restart: NodeJS.Timeout | null
}

const recoveryKeys = keysOf<DiskRecoveryOptions>({ onRestart: 0 })
const delays = { msMin: 200, msMax: 10_000 }
/** Every write changes a partition, so this limits how often a busy one is checked. */
const checkEveryMs = 50

/** Restarts a program of `runNode` after a disk error, with a growing delay. One object serves all runs of the program. */
export class DiskRecovery {
  readonly #options: DiskRecoveryOptions
  readonly #backoff = new Backoff(delays, { nextUint32: () => randomInt(2 ** 32) })
  #run: Run | null = null
  #error: ClustorError | null = null
  /** The latest failure, and how many there were in a row. */
  #last: { readonly error: ClustorError; readonly count: number } | null = null
  /** When the program began to serve again after the latest failure. */
  #recoveredMs = Infinity

  constructor(options: DiskRecoveryOptions = {}) {
    warnUnknown('DiskRecovery', options, recoveryKeys)
    this.#options = options
  }

  /** The disk error that keeps the program from serving; null once it has started again. For probes that outlive a run. */
  get error(): ClustorError | null {
    return this.#error
  }

  /** Whether a watched replica that has stopped with this error restarts the program. A background task may get the error from the
   *  replica before `error` is set, and must not end the process for it. */
  restartsFor(error: unknown): boolean {
    return mayPass(asStopError(error))
  }

  /** Wraps the options of `runNode`. While the program recovers, a disk error in its `open` or `start` leads to another attempt, and
   *  one in its `close` is ignored. A failed `open` or `close` must therefore release everything. The first start fails as usual. */
  supervise(options: RunNodeOptions): RunNodeOptions {
    return {
      ...options,
      open: async (handle) => {
        const run: Run = (this.#run = { handle, restart: null })
        return this.#supervised(await this.#open(options, handle), run)
      },
    }
  }

  /** Restarts the program when this replica stops for a cause that may pass. Call it once in each run, as soon as the partition is open.
   *  The node stays open during the delay, so its health checks and `why` report the error. */
  watch(
    node: Pick<Node, 'nodeId' | 'why'>,
    partition: Pick<Partition, 'name' | 'nextChange'>,
  ): void {
    const run = this.#run
    node.why.add(`disk-recovery ${partition.name}`, () => this.#reasons(node.nodeId))
    untilStopped(partition).catch((thrown: unknown) => {
      const error = asStopError(thrown)
      if (run !== null && mayPass(error)) this.#restartLater(run, error)
    })
  }

  async #open({ open, stopped }: RunNodeOptions, handle: NodeRun): Promise<NodeProgram> {
    for (;;) {
      try {
        return await open(handle)
      } catch (thrown) {
        const error = asStopError(thrown)
        if (this.#error === null || !mayPass(error)) throw thrown
        if (await isStoppedWithin(stopped, this.#noteFailure(error))) throw thrown
      }
    }
  }

  #supervised(program: NodeProgram, run: Run): NodeProgram {
    const start = async (): Promise<void> => {
      try {
        await program.start()
      } catch (thrown) {
        const error = asStopError(thrown)
        if (this.#error !== null && mayPass(error)) this.#restartLater(run, error)
        if (run.restart === null) throw thrown
        // `runNode` does not wait for `start` once the restart is requested.
        return new Promise(() => undefined)
      }
      if (run.restart !== null || this.#error === null) return
      this.#error = null
      this.#recoveredMs = performance.now()
    }
    const close = async (): Promise<void> => {
      this.#run = null
      clearTimeout(run.restart ?? undefined)
      await program.close().catch((thrown: unknown) => {
        if (this.#error === null || !mayPass(asStopError(thrown))) throw thrown
      })
    }
    const drain = (): Promise<void> => program.drain?.() ?? program.node.drain()
    return { node: program.node, start, close, drain }
  }

  #restartLater(run: Run, error: ClustorError): void {
    if (run !== this.#run || run.restart !== null) return
    run.restart = setTimeout(() => run.handle.restart(), this.#noteFailure(error))
  }

  /** @returns the delay until the next attempt. */
  #noteFailure(error: ClustorError): number {
    const earlierCount = this.#recent?.count ?? 0
    if (earlierCount === 0) this.#backoff.reset()
    this.#error = error
    this.#last = { error, count: earlierCount + 1 }
    this.#recoveredMs = Infinity
    const delayMs = this.#backoff.next()
    this.#options.onRestart?.(error, delayMs)
    return delayMs
  }

  /** The latest failure, until the program has served for `probationMs` after it. */
  get #recent(): { readonly error: ClustorError; readonly count: number } | null {
    return performance.now() - this.#recoveredMs < probationMs ? this.#last : null
  }

  #reasons(nodeId: string): Reason[] {
    const recent = this.#recent
    if (recent === null) return []
    const { error, count } = recent
    const failures = count === 1 ? 'a disk error' : `${count} disk errors in a row`
    const activity = this.#error === null ? 'has restarted' : 'restarts'
    return [
      {
        code: 'node-restarted',
        subject: nodeId,
        rank: this.#error === null ? 'note' : 'fault',
        sentence: `${nodeId} ${activity} itself after ${failures}: ${error.message}`,
        help: "No acknowledged write was lost. Check the disk and the kernel's log, and delete nothing. The node tries again until the disk works.",
      },
    ]
  }
}

/** @throws why the replica has stopped, which is ERR_CLOSED at the latest. */
async function untilStopped(partition: Pick<Partition, 'nextChange'>): Promise<never> {
  for (;;) {
    await Promise.all([partition.nextChange(), pause(checkEveryMs, undefined, { ref: false })])
  }
}

async function isStoppedWithin(stopped: Promise<unknown>, ms: number): Promise<boolean> {
  const timer = new AbortController()
  try {
    return await Promise.race([
      stopped.then(() => true),
      pause(ms, false, { signal: timer.signal }),
    ])
  } finally {
    timer.abort()
  }
}
