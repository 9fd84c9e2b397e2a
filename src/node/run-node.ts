/** The lifetime of a node in a server process (docs/guide/production.md). */
import { ClustorError } from '../base/errors.js'
import { withLastingPaths } from '../os/absolute-paths.js'
import { keysOf, warnUnknown } from '../options/check.js'
import { PathPins, readablePaths } from '../os/pinned-paths.js'
import { clearLastError, writeLastError } from './last-error.js'
import { Node } from './node.js'
import { setAside } from './replicas/copies.js'

/** `drain` transfers the node's leaderships before it closes; `halt` is for a cluster that stops as a whole. */
export type StopMode = 'drain' | 'halt'

/** An open node, and whatever a program runs around it. */
export interface NodeProgram {
  /** The open node; `runNode` drains it on shutdown, and reopens it if it is left behind. */
  readonly node: Pick<Node, 'whenLeftBehind' | 'drain'>
  /** Waits for the cluster and begins to serve. A rejection ends `runNode` with that error. */
  start(): Promise<void>
  /** Replaces `node.drain`. */
  drain?(): Promise<void>
  /** Closes the node and everything else. It may be called while `start` is pending. */
  close(): Promise<void>
}

/** How a program ends its current run. The first request counts. */
export interface NodeRun {
  /** Closes the program and opens it again.
   *  @param task runs in between; its signal is aborted when the process is told to stop. */
  restart(task?: (signal: AbortSignal) => Promise<unknown>): void
  /** Closes the program; `runNode` rejects with the error. */
  fail(error: unknown): void
}

export interface RunNodeOptions {
  /** The node's `dataDir`. */
  readonly dataDir: string
  /** Resolves when the process is told to stop. */
  readonly stopped: Promise<StopMode>
  /** Called for every start. It should return as soon as `Node.open` has, and leave waiting to `start`. */
  readonly open: (run: NodeRun) => Promise<NodeProgram>
  /** Replaces `setAside(dataDir)`, for a program with files outside that directory. @returns where the files are now. */
  readonly setAside?: () => Promise<string>
  /** The node was left behind: its data is in `aside`, and it is about to join its cluster again. */
  readonly onRejoin?: (reason: ClustorError, aside: string) => void
}

type Ending =
  | { readonly kind: StopMode }
  | { readonly kind: 'left-behind'; readonly reason: ClustorError }
  | { readonly kind: 'restart'; readonly task: Parameters<NodeRun['restart']>[0] }
  | { readonly kind: 'failed'; readonly error: unknown }

const runKeys = keysOf<RunNodeOptions>({
  dataDir: 0,
  stopped: 0,
  open: 0,
  setAside: 0,
  onRejoin: 0,
})

/** Runs a node until it is told to stop. A node that was left behind has its data set aside, and joins its cluster again.
 *  An error that ends it is kept in the data directory, for `clustor why`.
 *  @throws what `open`, `start` or a task throws, and the error given to `fail`. */
export async function runNode(given: RunNodeOptions): Promise<void> {
  warnUnknown('runNode', given, runKeys)
  const pins = new PathPins()
  const options = withLastingPaths(given, pins)
  const open: RunNodeOptions['open'] = async (run) => {
    const program = await given.open(run)
    await clearLastError(options.dataDir)
    return program
  }
  try {
    await runUntilStopped({ ...options, open })
  } catch (error) {
    await writeLastError(options.dataDir, error)
    throw error
  } finally {
    pins.release()
  }
}

async function runUntilStopped(options: RunNodeOptions): Promise<void> {
  const stopping = new AbortController()
  const stopped = options.stopped.finally(() => stopping.abort())
  do {
    const ending = await runOnce(options.open, stopped)
    if (ending.kind === 'failed') throw ending.error
    if (ending.kind === 'restart') await ending.task?.(stopping.signal)
    if (ending.kind === 'left-behind') {
      const aside = await (options.setAside?.() ?? setAside(options.dataDir))
      options.onRejoin?.(ending.reason, readablePaths(aside))
    }
  } while (!stopping.signal.aborted)
}

async function runOnce(open: RunNodeOptions['open'], stopped: Promise<StopMode>): Promise<Ending> {
  let end: (ending: Ending) => void = () => undefined
  const requested = new Promise<Ending>((resolve) => (end = resolve))
  const program = await open({
    restart: (task) => end({ kind: 'restart', task }),
    fail: (error) => end({ kind: 'failed', error }),
  })
  try {
    const ended = Promise.race([
      requested,
      stopped.then((kind): Ending => ({ kind })),
      program.node.whenLeftBehind().then((reason): Ending => ({ kind: 'left-behind', reason })),
    ])
    const started = program.start().then(
      () => null,
      (error: unknown) => {
        // A node with an old copy of its data is left behind as soon as the others can do without it.
        if (error instanceof ClustorError && error.code === 'ERR_LOG_ROLLED_BACK') return ended
        throw error
      },
    )
    const early = await Promise.race([ended, started])
    if (early !== null) return early
    const ending = await ended
    if (ending.kind === 'drain') await (program.drain?.() ?? program.node.drain())
    const isStop = ending.kind === 'drain' || ending.kind === 'halt'
    if (isStop && program.node instanceof Node) await program.node.admin?.drain()
    return ending
  } finally {
    await program.close()
  }
}
