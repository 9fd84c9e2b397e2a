/** The thread in which `clustor/register` runs its node. */
import { setTimeout as pause } from 'node:timers/promises'
import { parentPort, workerData } from 'node:worker_threads'

import { ClustorError } from '../../base/errors.js'
import type { ConfiguredMount } from '../../config/mounts.js'
import { runNode } from '../../index.js'
import type { ApplicationEnding, Node, NodeProgram, NodeRun } from '../../index.js'
import { loadAddon } from '../../native/addon.js'
import { abandonTransactions, offerAfter, withhold } from '../../node/databases/mounts.js'
import type { Mount } from '../../node/databases/mounts.js'
import { openHostedNode, sayTroubles } from '../hosted-node.js'
import { watchMigrator } from './migrator-process.js'
import type { MigratorEnd } from './migrator-process.js'
import { note, noteError, noteNodeError, phases } from './shared.js'
import type { ThreadData, ThreadMessage } from './shared.js'
import { StandbyProcess } from './standby-process.js'
import { StartLock } from './start-lock.js'

type Mounted = readonly [ConfiguredMount, Mount]

const signalPollMs = 100
const pulseMs = 1_000
/** How often a start that takes long says why. */
const waitingNoteMs = 10_000

const data = workerData as ThreadData
const { node: config, mounts, phase, pulse } = data
const native = loadAddon().mounts
const listening = whenSent('listening')
const opened: Mount[] = []
const standby = data.standby && data.role === 'application' ? new StandbyProcess(data) : null
const exiting = Promise.race([whenSent('stopped'), whenSent('crashed')]).finally(() =>
  opened.forEach(abandonTransactions),
)
const stopped: Promise<ApplicationEnding> = Promise.race([
  exiting,
  Promise.race([whenSignalled(), ...(standby ? [standby.overstayed] : [])]).then(
    () => 'stopped' as const,
  ),
])
/** They resolve when the start locks are released. */
const releases: Promise<unknown>[] = []
let endMigrator: MigratorEnd | null = null

process.on('exit', () => {
  if (standby !== null && standby.exitCode !== null) native.endProcess(standby.exitCode)
  native.raiseStopSignal()
  enter(phases.ended)
})
process.on('uncaughtExceptionMonitor', noteError)
if (standby !== null) setInterval(() => Atomics.store(pulse, 0, 1), pulseMs)
await runNode({
  dataDir: config.dataDir,
  stopped: stopped.then(() => 'drain'),
  open,
  onRejoin: ({ message }, aside) => {
    note(`${message}; the node is rejoining the cluster, and its old data is in ${aside}`)
    endActiveApplication()
  },
}).catch((error: unknown) => {
  // A deposed application has said so already.
  if (!(error instanceof ClustorError) || error.code !== 'ERR_DEPOSED') noteNodeError(error, data)
  endActiveApplication()
})
process.exit()

/** Its node has closed, so a standby takes over, also if the application's thread is blocked. */
function endActiveApplication(): void {
  if (standby !== null && Atomics.load(phase, 0) === phases.mounted)
    native.endProcess(standby.exitCode ?? 1)
}

async function open(run: NodeRun): Promise<NodeProgram> {
  const { node, logger } = await openHostedNode(config, note)
  const troubles = sayTroubles(node, logger)
  return {
    node,
    start: () => start(node, run),
    drain: async () => {
      await standby?.release(await stopped)
      await endMigrator?.(await stopped)
      await Promise.race([Promise.all(releases), pause(config.options.shutdownTimeoutMs)])
      await node.drain()
    },
    close: () => {
      troubles[Symbol.dispose]()
      return node.close()
    },
  }
}

async function start(node: Node, run: NodeRun): Promise<void> {
  const all: Mounted[] = []
  for (const settings of mounts) {
    const { partition, path, startLockMs: _, readyUrl: __, ...options } = settings
    // A migrator is not the only writer, as the application with `standby` is.
    const staleMs = data.standby && standby === null ? 0 : options.staleMs
    const mounting = node.mount(partition, path, { ...options, staleMs })
    const mount = await explainingDelay(node, `the database ${partition}`, mounting)
    opened.push(mount)
    all.push([settings, mount])
  }
  const current = all.map(([, mount]) => mount)
  if (data.standby && standby === null) endMigrator = watchMigrator(node, current, data)
  // After a rejoin the application is running already.
  if (Atomics.load(phase, 0) === phases.mounted) return
  if (standby === null) {
    await offerAfter(current, takeStartLocks(node, all))
    enter(phases.mounted)
    return
  }
  enter(phases.standingBy)
  // The start of the node is over, so that a waiting standby drains like any other node.
  const activation = standby.wait(node, current, run)
  const begin = async (): Promise<void> => {
    if (!(await activation)) return
    await offerAfter(current, Promise.resolve())
    if (native.hasStopSignal()) return
    standby.watch(current, run)
    enter(phases.mounted)
  }
  current.forEach(withhold)
  begin().catch((error: unknown) => run.fail(error))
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

function whenSent<Message extends ThreadMessage>(wanted: Message): Promise<Message> {
  return new Promise((resolve) => {
    parentPort?.on('message', (message: ThreadMessage) => {
      if (message === wanted) resolve(wanted)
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
