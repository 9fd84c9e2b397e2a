/** The application's side of the node's thread. The node never keeps the process alive, and drains before the process ends. */
import { subscribe } from 'node:diagnostics_channel'
import { constants } from 'node:os'
import { Worker } from 'node:worker_threads'

import { ClustorError } from '../../base/errors.js'
import { loadAddon } from '../../native/addon.js'
import { registerThreadScript } from '../../native/package-files.js'
import { turnReportMs } from './blocked-watch.js'
import { yarnRemedy } from '../../os/yarn.js'
import { note, noteError, phases, startLockWaitMs } from './shared.js'
import type { StartConfig, ThreadData, ThreadMessage } from './shared.js'

const stopSignals = ['SIGINT', 'SIGTERM'] as const
/** Added to the node's own time limits, which name the cause of a delay. */
const marginMs = 60_000
const silenceCountMax = 5

/** The thread's program. Its `error` event cannot reach the application's thread, which is blocked, so it reports a failed import itself. */
const loader = `
const { phase, script } = require('node:worker_threads').workerData
import(script).catch((error) => {
  try {
    require('node:fs').writeSync(2, 'clustor: the thread of the node cannot be loaded: ' + error?.message + '\\n')
  } finally {
    Atomics.store(phase, 0, ${phases.unloadable})
    Atomics.notify(phase, 0)
  }
})`

/** Blocks until the application may begin, or ends the process. @throws ERR_TIMEOUT; ERR_INVALID_ARGUMENT if the installation is incomplete. */
export function startNodeThread(config: StartConfig): void {
  const [phase, pulse, turn] = [sharedNumber(), sharedNumber(), sharedNumber()]
  const worker = new Worker(loader, {
    eval: true,
    name: 'clustor',
    workerData: {
      ...config,
      phase,
      pulse,
      turn,
      script: registerThreadScript().href,
    } satisfies ThreadData,
    // The application's loaders and preloaded modules are not for this thread.
    execArgv: [],
    env: { ...process.env, NODE_OPTIONS: '' },
  })
  const send = (message: ThreadMessage): void => worker.postMessage(message)
  worker.unref()
  worker.on('error', noteError).on('exit', () => {
    Atomics.store(phase, 0, phases.ended)
    note('the node has ended, so the application ends too')
    process.exit(1)
  })
  const startMs = config.mounts.reduce(
    (sum, mount) => sum + mount.openTimeoutMs + startLockWaitMs(mount),
    marginMs,
  )
  if (Atomics.wait(phase, 0, phases.starting, startMs) === 'timed-out')
    throw new ClustorError('ERR_TIMEOUT', `the node has not started within ${startMs} ms`)
  if (Atomics.load(phase, 0) === phases.unloadable) {
    const message = `install clustor with its dependencies into node_modules, since the thread runs without the application's module hooks. ${yarnRemedy}`
    throw new ClustorError('ERR_INVALID_ARGUMENT', message)
  }
  deferUnhandledSignals()
  standBy(phase, pulse)
  // The thread has printed its error.
  if (Atomics.load(phase, 0) === phases.ended) process.exit(1)
  if (config.standby) setInterval(() => Atomics.store(turn, 0, 1), turnReportMs).unref()
  subscribe('tracing:net.server.listen:asyncStart', () => send('listening'))
  afterExitListeners((exitCode) => {
    const { drainDelayMs, shutdownTimeoutMs } = config.node.options
    // Programs use the codes above 128 to say that a signal has stopped them.
    send(exitCode === 0 || exitCode > 128 ? 'stopped' : 'crashed')
    Atomics.wait(phase, 0, phases.mounted, drainDelayMs + 3 * shutdownTimeoutMs + marginMs)
    loadAddon().mounts.raiseStopSignal()
  })
}

const sharedNumber = (): Int32Array =>
  new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT))

/** A thread that runs out of memory ends without changing the phase. One long silence may be a suspension of the whole process.
 *  @throws ERR_TIMEOUT */
function standBy(phase: Int32Array, pulse: Int32Array): void {
  let silenceCount = 0
  while (Atomics.wait(phase, 0, phases.standingBy, marginMs) === 'timed-out') {
    silenceCount = Atomics.exchange(pulse, 0, 0) === 0 ? silenceCount + 1 : 0
    if (silenceCount === silenceCountMax)
      throw new ClustorError('ERR_TIMEOUT', "the thread of this standby's node no longer runs")
  }
}

/** While the application has no listener for a signal, the node's thread gets it. A new listener replaces that arrangement. */
function deferUnhandledSignals(): void {
  const defer = (event: string | symbol): void => {
    const signal = stopSignals.find((name) => name === event)
    if (signal !== undefined && process.listenerCount(signal) === 0)
      loadAddon().mounts.deferStopSignal(constants.signals[signal])
  }
  stopSignals.forEach(defer)
  process.on('removeListener', defer)
}

/** The application's own listeners, which it adds later, may still use the database. */
function afterExitListeners(callback: (exitCode: number) => void): void {
  const emitter: NodeJS.EventEmitter = process
  const emit = emitter.emit.bind(emitter)
  emitter.emit = (event: string | symbol, ...values: unknown[]) => {
    try {
      return emit(event, ...values)
    } finally {
      if (event === 'exit') callback(Number(process.exitCode ?? values[0] ?? 0))
    }
  }
}
