import type { Server, Socket } from 'node:net'
import type { Node, NodeProgram, NodeRun } from 'clustor'
import { HttpDrain } from 'clustor/service'
import type { DiskRecovery } from 'clustor/service'
import { listenOnSocket } from './api/admin-socket.js'
import { checkAccess } from './api/api-keys.js'
import { createApi } from './api/http.js'
import { listen } from './api/listen.js'
import type { ProbePorts } from './api/probe-ports.js'
import { announceApi } from './cluster/announce.js'
import { discardState, openEngine } from './cluster/engine.js'
import { Members } from './cluster/members.js'
import { Peers } from './cluster/peers.js'
import { awaitPeer } from './cluster/ping.js'
import { releaseEntries } from './cluster/release-entries.js'
import { repeatRemovals } from './cluster/repeat-removals.js'
import { Replica } from './cluster/replica.js'
import { watchConsensus } from './cluster/watch-consensus.js'
import type { Config } from './config/config.js'
import { createServices } from './create-services.js'
import type { ServiceParts } from './create-services.js'
import { IdentityKeeper } from './events/identity-keeper.js'
import type { Services } from './services.js'
import type { Logger } from './telemetry/log.js'
import { Metrics } from './telemetry/metrics.js'
import { Tracer } from './telemetry/tracer.js'

export interface ProgramOptions {
  readonly config: Config
  readonly logger: Logger
  readonly probes: ProbePorts
  readonly run: NodeRun
  readonly recovery: DiskRecovery
  /** Sets the files of the closed node aside, so that it joins its cluster anew. */
  readonly rejoin: () => Promise<void>
  readonly onServing: (services: Services, apiAddress: string) => void
  readonly onFault: (error: unknown) => void
}

type Parts = ProgramOptions & ServiceParts

/** One run of a node, from opening the engine to closing it. A node that rejoins its cluster begins another. */
export class ServerProgram implements NodeProgram {
  readonly node: Node
  readonly #parts: Parts
  /** Run in reverse order by `close`. */
  readonly #cleanups: (() => unknown)[] = []
  readonly #drain = new HttpDrain()
  #starting: Promise<void> = Promise.resolve()
  #replica: Replica | null = null
  #isServing = false
  #isClosing = false

  static async open(options: ProgramOptions): Promise<ServerProgram> {
    const { config, logger, run } = options
    const parts = {
      ...options,
      members: new Members(config),
      metrics: new Metrics(),
      keys: checkAccess(config),
      peers: new Peers(config),
      tracer: await Tracer.open(config, logger),
    }
    let program: ServerProgram | null = null
    const node = await openEngine(parts, {
      onOpened: () => {
        // The services hold on to the event log that was open before.
        if (program !== null && program.#replica !== null) run.restart()
      },
      onOrphaned: () => {
        if (parts.members.others.length > 0) run.restart(options.rejoin)
      },
    }).catch(async (error: unknown) => {
      parts.peers.close()
      await parts.tracer.close()
      throw error
    })
    // Unlike the engine's command, `--force-recover` refuses while a majority answers.
    node.why.setCommands({
      start: 'craton-server --config FILE',
      forceRecovery: 'craton-server --config FILE --force-recover',
      lostMajority: `stop ${node.nodeId}, and start it with \`craton-server --config FILE --force-recover\`.`,
    })
    return (program = new ServerProgram(node, parts))
  }

  private constructor(node: Node, parts: Parts) {
    this.node = node
    this.#parts = parts
    this.#cleanups.push(
      () => parts.tracer.close(),
      () => this.#drain.close(),
      () => parts.peers.close(),
      () => this.#closeEngine(),
      announceApi(node, parts.members),
    )
    const closed = new AbortController()
    this.#cleanups.push(() => closed.abort())
    for (const member of parts.members.others) {
      awaitPeer(member, parts.logger, closed.signal).catch((error: unknown) => {
        parts.logger.error({ peer: member.id }, String(error))
      })
    }
  }

  start(): Promise<void> {
    return (this.#starting = this.#start())
  }

  async close(): Promise<void> {
    this.#isClosing = true
    // Every step runs, since the next run needs the same ports and files.
    const errors: unknown[] = []
    const attempt = async (step: () => unknown): Promise<void> => {
      try {
        await step()
      } catch (error) {
        errors.push(error)
      }
    }
    // A start that still waits for the cluster ends when the engine closes.
    if (!this.#isServing) await attempt(() => this.#closeEngine())
    await this.#starting.catch(() => undefined)
    await this.#drain.drain()
    for (const cleanup of this.#cleanups.toReversed()) await attempt(cleanup)
    if (errors.length > 0) throw errors[0]
  }

  #closeEngine(): Promise<void> {
    return this.#replica?.close() ?? this.node.close()
  }

  async #start(): Promise<void> {
    const { config, probes, metrics, recovery, onServing } = this.#parts
    this.#replica = await Replica.of(this.node, metrics, recovery)
    await this.#replica.awaitOwnElection()
    const services = await createServices(this.#parts, this.#replica)
    let identity: IdentityKeeper | null = null
    this.#cleanups.push(
      () => identity?.stop(),
      () => services.index.close(),
      () => services.databases.close(),
      () => services.scrubber.close(),
    )
    await repeatRemovals(services)
    const address = await this.#listen(services)
    probes.serve(services)
    this.#cleanups.push(() => probes.serve(null), countConnections(probes.front, services))
    identity = new IdentityKeeper(services, address)
    await identity.write()
    const tasks = [
      identity.run(),
      services.index.run(),
      services.dispatcher.run(),
      services.eraser.run(),
      services.scrubber.run((damage) => {
        this.#parts.run.restart(async () => {
          discardState(this.#parts, damage)
          await Promise.resolve()
        })
      }),
      watchConsensus(services),
      releaseEntries(services.replica, services.logger),
    ]
    for (const task of tasks) task.catch((error: unknown) => this.#onTaskFailed(services, error))
    if (!this.node.hasControl) {
      const message = 'Once every node is upgraded, run craton-admin cluster finalize'
      services.logger.warn({ cluster: config.server.cluster_name }, message)
    }
    this.#isServing = true
    onServing(services, address)
  }

  /** Ends the process, unless the program restarts for the same cause. */
  #onTaskFailed({ replica }: Services, error: unknown): void {
    const { recovery, onFault } = this.#parts
    // Any lookup may meet a damaged state, for which the scrubber restarts the program.
    if (this.#isClosing || replica.log.state.damage !== null) return
    if (replica.status().role === 'stopped' && recovery.restartsFor(error)) return
    onFault(error)
  }

  /** @returns the address of the API. */
  async #listen(services: Services): Promise<string> {
    const { storage, server } = services.config
    const api = await createApi(services, this.#drain)
    await api.ready()
    const socket = await listenOnSocket(storage.data_dir, (request, response) => {
      api.routing(request, response)
    }).catch((error: unknown) => reportMissingSocket(services, error))
    if (socket !== null) this.#drain.watch(socket)
    api.server.keepAliveTimeout = server.idle_timeout
    countConnections(api.server, services)
    watchConnections(api.server, services)
    return listen(api.server, 'server.bind_address', server.bind_address)
  }
}

/** The node serves without the socket: its owner can still come through the API's port. */
function reportMissingSocket({ logger, replica, members }: Services, error: unknown): null {
  const sentence = `${members.self.name} has no admin socket: ${(error as Error).message}.`
  const help =
    'Give craton-admin --server and credentials, or use a data directory with a shorter path on a local file system.'
  logger.warn({ help }, sentence)
  const reason = { code: 'admin-socket-missing', subject: members.self.name, sentence, help }
  replica.why.add('craton-socket', () => [{ ...reason, canWait: true }])
  return null
}

/** Gives the API's connections a row in the engine's table of resources. */
function watchConnections(server: Server, { config, replica }: Services): void {
  let openCount = 0
  server.on('connection', (socket: Socket) => {
    openCount += 1
    socket.once('close', () => (openCount -= 1))
  })
  replica.why.addResource('craton-connections', {
    title: "The connection table of craton's API",
    effect: 'new connections are refused',
    help: 'Close idle clients, or raise `server.max_connections` and restart the nodes one at a time.',
    measure: () => ({ used: openCount, limit: config.server.max_connections }),
  })
}

/** @returns what ends the counting. */
function countConnections(server: Server, { metrics, config, logger }: Services): () => void {
  server.maxConnections = config.server.max_connections
  let quietUntilMs = 0
  const onDrop = (): void => {
    metrics.errors.inc({ type: 'max_connections' })
    if (performance.now() < quietUntilMs) return
    quietUntilMs = performance.now() + 10_000
    logger.warn(
      { max: server.maxConnections },
      'A connection was refused: server.max_connections are open',
    )
  }
  const onConnection = (socket: Socket): void => {
    metrics.connections.inc()
    metrics.connectionsActive.inc()
    socket.once('close', () => metrics.connectionsActive.dec())
  }
  server.on('drop', onDrop).on('connection', onConnection)
  return () => server.off('drop', onDrop).off('connection', onConnection)
}
