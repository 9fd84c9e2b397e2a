/** The thread in which `clustor/register` runs its node. */
import { setTimeout as pause } from 'node:timers/promises'
import { parentPort, workerData } from 'node:worker_threads'

import type { ConfiguredMount } from '../../config/mounts.js'
import { runNode } from '../../index.js'
import type { Node, NodeProgram } from '../../index.js'
import { loadAddon } from '../../native/addon.js'
import { abandonTransactions, offerAfter } from '../../node/databases/mounts.js'
import type { Mount } from '../../node/databases/mounts.js'
import { openHostedNode, sayTroubles } from '../hosted-node.js'
import { note, noteError, noteNodeError, phases } from './shared.js'
import type { ThreadData, ThreadMessage } from './shared.js'
import { StartLock } from './start-lock.js'

type Mounted = readonly [ConfiguredMount, Mount]

const signalPollMs = 100
/** How often a start that takes long says why. */
const waitingNoteMs = 10_000

const data = workerData as ThreadData
const { node: config, mounts, phase } = data
const native = loadAddon().mounts
const listening = whenSent('listening')
const opened: Mount[] = []
const exiting = whenSent('stop').then(() => opened.forEach(abandonTransactions))
const stopped = Promise.race([exiting, whenSignalled()])
/** They resolve when the start locks are released. */
const releases: Promise<unknown>[] = []

process.on('exit', () => {
  native.raiseStopSignal()
  enter(phases.ended)
})
process.on('uncaughtExceptionMonitor', noteError)
await runNode({
  dataDir: config.dataDir,
  stopped: stopped.then(() => 'drain'),
  open,
  onRejoin: ({ message }, aside) =>
    note(`${message}; the node is rejoining the cluster, and its old data is in ${aside}`),
}).catch((error: unknown) => noteNodeError(error, data))
process.exit()

async function open(): Promise<NodeProgram> {
  const { node, logger } = await openHostedNode(config, note)
  const troubles = sayTroubles(node, logger)
  return {
    node,
    start: () => start(node),
    drain: async () => {
      await Promise.race([Promise.all(releases), pause(config.options.shutdownTimeoutMs)])
      await node.drain()
    },
    close: () => {
      troubles[Symbol.dispose]()
      return node.close()
    },
  }
}

async function start(node: Node): Promise<void> {
  const all: Mounted[] = []
  for (const settings of mounts) {
    const { partition, path, startLockMs: _, readyUrl: __, ...options } = settings
    const mounting = node.mount(partition, path, options)
    const mount = await explainingDelay(node, `the database ${partition}`, mounting)
    opened.push(mount)
    all.push([settings, mount])
  }
  // After a rejoin the application is running already.
  if (Atomics.load(phase, 0) !== phases.starting) return
  await offerAfter(opened, takeStartLocks(node, all))
  enter(phases.mounted)
}

async function takeStartLocks(node: Node, all: readonly Mounted[]): Promise<void> {
  const locked = all.filter(([{ startLockMs }]) => startLockMs > 0)
  // Every node takes its locks in the same order.
  locked.sort(([left], [right]) => (left.partition < right.partition ? -1 : 1))
  for (const [settings, mount] of locked) {
    const lock = new StartLock(node, settings, mount)
    const subject = 'the application to start on another node'
    const held = await explainingDelay(node, subject, lock.acquire())
    releases.push(lock.hold(held, { listening, stopped }))
  }
}

function explainingDelay<Value>(node: Node, subject: string, work: Promise<Value>): Promise<Value> {
  const timer = setInterval(() => {
    node.why
      .reasons()
      .then(([reason]) => note(`waiting for ${subject}. ${reason?.sentence ?? ''}`), noteError)
  }, waitingNoteMs)
  return work.finally(() => clearInterval(timer))
}

function whenSent(wanted: ThreadMessage): Promise<void> {
  return new Promise((resolve) => {
    parentPort?.on('message', (message: ThreadMessage) => {
      if (message === wanted) resolve()
    })
  })
}

async function whenSignalled(): Promise<void> {
  while (!native.hasStopSignal()) await pause(signalPollMs)
}

function enter(next: number): void {
  Atomics.store(phase, 0, next)
  Atomics.notify(phase, 0)
}
