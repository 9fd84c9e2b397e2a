import { rm, rmdir } from 'node:fs/promises'
import { dirname } from 'node:path'
import { isatty } from 'node:tty'
import { ClustorError } from '../base/errors.js'
import type { NodeConfig } from '../config/node-config.js'
import type { Node, NodeProgram, NodeStatus } from '../index.js'
import { runNode } from '../index.js'
import { isInternal } from '../node/common/partition-settings.js'
import { mayPass } from '../node/replicas/stop-causes.js'
import type { CommandContext } from './context.js'
import { assertSelfTest } from './self-test.js'
import { tuneServerHeap } from './server-heap.js'
import { keepMemoryTrimmed } from './trim-memory.js'
import { openHostedNode, sayTroubles } from './hosted-node.js'

/** How the node ends besides by a signal. */
export interface NodeLifetime {
  /** Stop when standard input ends: the parent process is gone. */
  readonly endWithStdin?: true
  /** The same, and the data directory goes with it. */
  readonly ephemeral?: true
  readonly json?: true
}

/** Runs a node with the built-in machines, a key-value store and a database without commands, until it is told to stop or fails. */
export async function runKeyValueNode(
  config: NodeConfig,
  lifetime: NodeLifetime,
  context: CommandContext,
): Promise<void> {
  tuneServerHeap()
  context.output.useAsLog()
  if (config.options.selfTest) await assertSelfTest()
  const parentGone = lifetime.ephemeral || lifetime.endWithStdin ? stdinEnds() : null
  try {
    await serve(config, lifetime, context, parentGone)
  } finally {
    // A pipe that is still open would keep the process alive, also after a failure.
    if (parentGone !== null) process.stdin.destroy()
  }
  // The parent removes the directory itself when it can; only an orphan has to.
  if (lifetime.ephemeral && process.stdin.readableEnded) {
    await removeDirectory(config.dataDir)
  }
}

async function serve(
  config: NodeConfig,
  lifetime: NodeLifetime,
  context: CommandContext,
  parentGone: Promise<void> | null,
): Promise<void> {
  const orphaned = parentGone ?? new Promise<void>(() => undefined)
  await runNode({
    dataDir: config.dataDir,
    // Without its parent the whole cluster ends: there is nobody to hand over to.
    stopped: Promise.race([context.stopped(), orphaned]).then(() =>
      context.signal.aborted ? 'drain' : 'halt',
    ),
    open: () => openProgram(config, lifetime, context, orphaned),
    onRejoin: ({ message, code }, aside) => {
      context.output.note(`${message} (${code})`)
      context.output.note(
        `node ${config.nodeId} is rejoining the cluster; its old data is in ${aside}`,
      )
    },
  })
}

async function openProgram(
  config: NodeConfig,
  { json }: NodeLifetime,
  context: CommandContext,
  orphaned: Promise<void>,
): Promise<NodeProgram> {
  const { node, logger } = await openHostedNode(config, (text) => context.output.note(text))
  const reload = readAgainOnHangUp(node, context)
  let watch: Disposable | undefined
  return {
    node,
    start: async () => {
      await node.ready().catch((error: unknown) => {
        if (!servesWithout(node, error)) throw error
      })
      if (context.ownsProcess) keepMemoryTrimmed()
      sayWhere(node.status(), config, json === true, context)
      watch = sayTroubles(node, logger)
    },
    drain: () => Promise.race([node.drain(), orphaned]),
    close: async () => {
      watch?.[Symbol.dispose]()
      await node.close()
      reload?.[Symbol.dispose]()
    },
  }
}

/** A disk error in one partition does not take the others down. The node has reported it, and keeps trying to open that one. */
function servesWithout(node: Node, error: unknown): boolean {
  if (!(error instanceof ClustorError) || !mayPass(error)) return false
  const hasControl = node.partition('_control') !== undefined
  const { partitions, sleepingCount = 0 } = node.status()
  return (
    hasControl && (sleepingCount > 0 || partitions.some(({ partition }) => !isInternal(partition)))
  )
}

/** Whoever closes the terminal of a node wants it to end; without one, SIGHUP asks a service to read its files. */
function readAgainOnHangUp(node: Node, context: CommandContext): Disposable | null {
  if (isatty(0)) return null
  return context.onHangUp(() => {
    const isNew = node.readCertificates()
    context.output.note(isNew ? 'new certificates are in use' : 'no new certificates were found')
  })
}

function sayWhere(
  status: NodeStatus,
  { tls }: NodeConfig,
  json: boolean,
  { output }: CommandContext,
): void {
  const { cluster, node: nodeId, listen, clientListen, adminListen } = status
  if (json) {
    output.json({ event: 'listening', cluster, nodeId, listen, clientListen, adminListen })
  } else {
    // With certificates, only the machine's own addresses are plain.
    const schemeOf = (address: string): string =>
      tls === null || /^(127\.|localhost|\[::1\])/.test(address) ? 'http' : 'https'
    const admin = adminListen.map((address) => `, admin ${schemeOf(address)}://${address}`).join('')
    output.line(
      `node ${nodeId} of ${cluster}: nodes ${listen}, clients ${clientListen || 'none'}${admin}`,
    )
  }
}

async function stdinEnds(): Promise<void> {
  process.stdin.resume()
  await new Promise<void>((resolve) => {
    process.stdin.once('end', resolve)
    process.stdin.once('error', () => {
      resolve()
    })
  })
}

async function removeDirectory(dataDir: string): Promise<void> {
  await rm(dataDir, { recursive: true, force: true })
  // The last node of a development cluster also removes the directory around all of them.
  await rmdir(dirname(dataDir)).catch((error: unknown) => {
    if (!isExpected(error)) throw error
  })
}

const isExpected = (error: unknown): boolean =>
  error instanceof Error &&
  'code' in error &&
  (error.code === 'ENOTEMPTY' || error.code === 'ENOENT' || error.code === 'EEXIST')
