import { mkdir } from 'node:fs/promises'
import type { Socket } from 'node:net'
import path from 'node:path'
import { Node } from 'clustor'
import type { ClustorError, Partition } from 'clustor'
import type { AdminRoutes } from 'clustor/admin'
import type { Credentials } from 'clustor/security'
import { SharedPort } from 'clustor/service'
import type { DiskRecovery, LegacyAccess } from 'clustor/service'
import type { Registry } from 'prom-client'
import { RecentResponses } from '../control/canary.js'
import { Emergency } from '../control/emergency.js'
import { InvocationOutcomes } from '../control/outcomes.js'
import { Callers } from '../messages/callers.js'
import { WorkerPool } from '../sandbox/pool.js'
import { Outbox } from '../messages/outbox.js'
import { AgentLogs } from '../observe/agent-logs.js'
import { Measures } from '../observe/measures.js'
import { ResourceMeter } from '../observe/resources.js'
import { TraceStore } from '../observe/trace-store.js'
import { openCredentials } from '../config/credentials.js'
import { electionOptions } from '../config/elections.js'
import {
  causesGate,
  instancesGate,
  invocationsGate,
  isAtLeast,
  outcomesGate,
  portableTurnsGate,
  recordsGate,
  stableKeysGate,
} from '../state/commands.js'
import type { Format } from '../state/commands.js'
import type { AppliedEvent } from '../state/events.js'
import { AgentMachine } from '../state/machine.js'
import { emergencyGate } from '../state/types.js'
import { version } from '../version.js'
import type { Config } from '../config/config.js'
import { Digests } from '../observe/digests.js'
import { EndedNodes } from '../network/ended-nodes.js'
import { EventBoard } from '../observe/event-board.js'
import { adminRequestsMax } from '../network/client-limit.js'
import { callerByKey, legacyAccessOf, recordAccessRules } from '../api/access.js'
import type { MemberMeta } from '../membership/member.js'
import { Gossip } from '../membership/gossip.js'
import { advertisedApi, advertisedCluster } from '../config/members.js'
import { describeSearch } from '../config/discovery.js'
import type { Discovery } from '../config/discovery.js'
import { Peers } from '../network/peers.js'
import { Reports } from '../network/reports.js'
import { fetchGranted } from '../agents/fetch.js'
import { Delivery } from './delivery.js'
import { waitForFounders } from './first-start.js'

const partitionName = 'caxton'
/** Every node votes, unless it is isolated. */
const everyNode = Number.MAX_SAFE_INTEGER
/** The most that the engine allows: the deployment of a large app must fit. */
const proposalBytesMax = 3 * 1024 * 1024

/** What a node can have done to itself as a whole. */
export interface Life {
  /** Closes everything but a small listener. */
  readonly standBy: () => void
  /** Puts the log aside and opens again, empty. */
  readonly rebuild: () => void
  /** Opens everything again when a disk error stops this replica. */
  readonly watch: DiskRecovery['watch']
}

/** One node of a cluster: its part of the replicated state, and the agents that were placed here. The routes of its API are made
 *  before it is open; until then they answer that it starts. */
export class Host {
  readonly id: string
  readonly config: Config
  readonly directory: string
  readonly discovery: Discovery
  readonly life: Life
  readonly startedAt = Date.now()
  readonly events = new EventBoard()
  readonly digests = new Digests()
  readonly measures = new Measures()
  readonly logs = new AgentLogs()
  readonly resources = new ResourceMeter()
  readonly responses = new RecentResponses()
  readonly outcomes: InvocationOutcomes
  readonly pool: WorkerPool
  readonly peers: Peers
  readonly reports: Reports
  readonly callers: Callers
  readonly legacyAccess: LegacyAccess
  trace!: TraceStore
  outbox!: Outbox
  credentials: Credentials | null = null
  emergency!: Emergency
  /** How far this start has looked for an emergency stop that it missed: its peers were `asked`, and then the log was read. */
  emergencyCheck: 'pending' | 'asked' | 'current' = 'pending'
  node!: Node
  partition!: Partition<AgentMachine>
  delivery!: Delivery
  gossip!: Gossip
  /** Resolves when the cluster knows this start of the node. */
  registered!: Promise<void>
  isOpen = false
  /** The newest machine; unlike `machine`, it can be read before and after the node is open. */
  #machine: AgentMachine | null = null
  #format: Format
  #doors: readonly SharedPort[] = []
  readonly #listeners: ((events: readonly AppliedEvent[]) => void)[] = []
  readonly #ended: EndedNodes
  readonly #closed = new AbortController()

  constructor(config: Config, discovery: Discovery, life: Life) {
    const { values } = config
    this.discovery = discovery
    this.life = life
    this.config = config
    this.id = values['node.id']
    this.outcomes = new InvocationOutcomes(this.id)
    this.directory = path.resolve(values['node.data_dir'])
    this.pool = new WorkerPool(values['node.workers'], values['node.sandbox_memory_mb'] * 2 ** 20)
    const [key] = values['security.api.keys']
    this.peers = new Peers(
      this.id,
      (name) => this.addressOf(name),
      key === undefined ? {} : { authorization: `Bearer ${key}` },
    )
    this.legacyAccess = legacyAccessOf(values, () => this.#machine)
    this.callers = new Callers(this.peers)
    this.reports = new Reports(this.peers, () => this.nodes().map(({ id }) => id))
    this.#ended = new EndedNodes((name) => this.addressOf(name))
  }

  /** Opens the node's part of the cluster, and its listeners with these routes. A failure releases what was opened. */
  async open(routes: readonly AdminRoutes[], registry: Registry): Promise<void> {
    try {
      await this.#openParts(routes, registry)
    } catch (error) {
      await this.close().catch(() => undefined)
      throw error
    }
  }

  async #openParts(routes: readonly AdminRoutes[], registry: Registry): Promise<void> {
    const { values } = this.config
    await mkdir(this.directory, { recursive: true })
    this.credentials = await openCredentials(values)
    this.peers.useCredentials(this.credentials)
    this.trace = await TraceStore.open(path.join(this.directory, 'trace'))
    this.emergency = await Emergency.open(this.directory, this.pool)
    this.outbox = await Outbox.open(path.join(this.directory, 'outbox'), {
      deliver: (messages) => this.delivery.replay(messages),
      tell: (text) => this.events.tell('info', text),
      onFailure: (error) => this.partition.fail(error),
    })
    this.node = await Node.open({
      cluster: values['coordination.cluster.name'],
      nodeId: this.id,
      dataDir: path.join(this.directory, 'raft'),
      ...this.discovery.options,
      listen: values['coordination.cluster.bind_addr'],
      clientListen: 'none',
      machines: { [partitionName]: () => this.#newMachine() },
      partitions: [partitionName],
      gates: [
        emergencyGate,
        instancesGate,
        invocationsGate,
        recordsGate,
        outcomesGate,
        causesGate,
        portableTurnsGate,
        stableKeysGate,
      ],
      adopt: true,
      rejoinWhenStale: true,
      votersMax: everyNode,
      ...(this.credentials === null ? {} : { credentials: this.credentials }),
      admin: {
        // With certificates both have doors of their own, which tell TLS from plain requests.
        listen:
          this.credentials === null
            ? [values['api.listen'], values['metrics.listen']]
            : '127.0.0.1:0',
        routes,
        authenticate: (request) => callerByKey(request.raw, values['security.api.keys']),
        legacy: this.legacyAccess,
      },
      adminRequestsMax,
      registry,
      proposalBytesMax,
      ...electionOptions(values['coordination.cluster.election_timeout']),
      onProblem: reportProblem,
    })
    this.node.why.setCommands({
      start: 'caxton server start',
      lostMajority: `stop ${this.id}, run \`caxton server force-recover --yes\` on its machine with the same \`--config\`, and start it again. Then run \`caxton cluster remove --force --node NODE\` for each lost node.`,
    })
    await this.#openDoors()
  }

  /** Resolves when the node belongs to a cluster and runs agents. @throws if its log cannot be opened, or it closes first. */
  async start(): Promise<void> {
    const search = describeSearch(this.config.values, this.discovery)
    if (search !== null && this.node.status().replica === 0) console.log(search)
    await this.node.ready()
    this.partition = await this.node.whenOpen<AgentMachine>(partitionName)
    this.life.watch(this.node, this.partition)
    if (Object.keys(this.discovery.founders).length === 0)
      await waitForFounders(this.partition, this.config.values, this.#closed.signal)
    this.#closed.signal.throwIfAborted()
    this.#begin()
  }

  /** Tells what is applied here, for as long as the node is open. */
  listen(listener: (events: readonly AppliedEvent[]) => void): void {
    this.#listeners.push(listener)
  }

  /** Where the API listens. */
  get listening(): string {
    const [listen] = this.node.status().adminListen
    return this.credentials === null && listen !== undefined
      ? listen
      : this.config.values['api.listen']
  }

  /** The newest format of entries that every node can apply. */
  get format(): Format {
    if (this.#format === 8) return 8
    // Unlike `node.usesGate`, `features` holds right after a restart, while `_control` is still replayed.
    const features = this.node.hasControl ? this.node.control.features() : []
    const isOpen = (name: string): boolean =>
      features.some(({ gate, isEnabled }) => gate === name && isEnabled)
    const seen = this.#machine?.seenFormat
    const has = (format: NonNullable<Format>, gate: string): boolean =>
      isAtLeast(this.#format, format) || isAtLeast(seen, format) || isOpen(gate)
    if (!has(2, instancesGate)) return undefined
    if (!has(3, invocationsGate)) this.#format = 2
    else if (!has(4, recordsGate)) this.#format = 3
    else if (!has(5, outcomesGate)) this.#format = 4
    else if (!has(6, causesGate)) this.#format = 5
    else if (!has(7, portableTurnsGate)) this.#format = 6
    else this.#format = has(8, stableKeysGate) ? 8 : 7
    return this.#format
  }

  get proposals(): Delivery['proposals'] {
    return this.delivery.proposals
  }

  /** What is applied here. Other parts read it and never change it. */
  get machine(): AgentMachine {
    return this.partition.readLocal((machine) => machine).value
  }

  /** All nodes that the cluster knows, founders too that were never here. */
  nodes(): { readonly id: string; readonly address: string }[] {
    const founders = Object.keys(this.discovery.founders)
    const names = new Set([this.id, ...founders, ...this.machine.nodes.keys()])
    return [...names]
      .filter((id) => !this.machine.removed.has(id))
      .sort()
      .map((id) => ({ id, address: this.addressOf(id) ?? '' }))
  }

  agentsHere(): string[] {
    return this.machine
      .agents()
      .filter(({ node }) => node === this.id)
      .map(({ name }) => name)
  }

  /** Where a node's API answers. */
  addressOf(name: string): string | null {
    const known = this.isOpen ? this.machine.nodes.get(name)?.api : undefined
    const founder = this.discovery.founders[name]?.api
    const scheme = this.credentials === null ? 'http' : 'https'
    return known ?? (founder === undefined ? null : `${scheme}://${founder}`)
  }

  /** Closes every part that is open, even if one of them fails. */
  async close(): Promise<void> {
    this.#closed.abort()
    if (this.isOpen) {
      this.isOpen = false
      this.delivery.close()
      this.gossip.close()
    }
    this.#ended.close()
    await Promise.all(this.#doors.map((door) => door.close()))
    this.peers.close()
    this.measures.close()
    await this.pool.close()
    const { node, outbox, trace } = this as Partial<Host>
    try {
      await node?.close()
    } finally {
      this.credentials?.close()
      await Promise.all([outbox?.close(), trace?.close()])
    }
  }

  async #openDoors(): Promise<void> {
    const { credentials } = this
    if (credentials === null) return
    this.node.why.add('access', () => this.legacyAccess.reasons(this.id))
    const onHttp = (socket: Socket): void => this.node.admin?.accept(socket)
    const { 'api.listen': api, 'metrics.listen': metrics } = this.config.values
    this.#doors = await Promise.all(
      [api, metrics].map((listen) => new SharedPort({ credentials, onHttp }).listen(listen)),
    )
  }

  #newMachine(): AgentMachine {
    const machine = new AgentMachine()
    // From the first entry on: what is applied while the node opens belongs to the trace too.
    machine.onApplied = (events) => this.#hear(events)
    machine.onDigest = (index) => {
      if (this.isOpen) this.digests.add(index, machine.view())
    }
    this.#machine = machine
    return machine
  }

  #begin(): void {
    const { partition, machine, peers, pool, outbox, measures, logs, callers } = this
    this.delivery = new Delivery({
      partition,
      machine,
      peers,
      pool,
      outbox,
      measures,
      logs,
      callers,
      settings: this.config.values,
      fetch: (agent, call, key, options) =>
        fetchGranted(agent, call, key, {
          ...options,
          timeoutMs: this.config.values['node.fetch_timeout'],
        }),
      format: () => this.format,
      isStopped: () => !this.isOpen || this.emergency.isStopped || this.#awaitsEmergencyCheck(),
      hasEnded: (name) => this.#ended.has(name),
    })
    this.gossip = new Gossip({
      node: this.node,
      settings: this.config.values,
      known: () => this.nodes(),
      describe: () => this.#describe(),
      onChange: (id, status) => this.events.tell('info', `${id} is ${status}`),
    })
    this.isOpen = true
    this.registered = this.#register()
  }

  /** Without a majority the log cannot be read, and only fast agents run. */
  #awaitsEmergencyCheck(): boolean {
    const check = this.emergencyCheck
    return check === 'pending' || (check === 'asked' && this.delivery.lease.held)
  }

  #hear(events: readonly AppliedEvent[]): void {
    this.trace.hear(events)
    if (!this.isOpen) return
    this.delivery.hear(events)
    this.outcomes.hear(events)
    for (const listener of this.#listeners) listener(events)
  }

  #describe(): MemberMeta {
    this.resources.sample()
    const { cpuPercent, memoryBytes, memoryLimitBytes } = this.resources.read()
    const agents = this.agentsHere().length
    return {
      version,
      agents,
      cpuPercent,
      memoryBytes,
      memoryLimitBytes,
      certificateExpiresAt: this.credentials?.expiresAtMs ?? null,
    }
  }

  /** Tells the cluster where this node answers; goes on until a majority knows, since the others may start later. */
  async #register(): Promise<void> {
    const { id, startedAt } = this
    const api = advertisedApi(this.config.values, this.listening)
    while (this.isOpen) {
      const cluster = advertisedCluster(this.config.values)
      const node = { id, api, cluster, version, startedAt, fence: 'none' } as const
      const done = await recordAccessRules(this.partition, this.proposals)
        .then(() => this.proposals.settle({ kind: 'node', at: Date.now(), node }))
        .then(
          () => true,
          () => false,
        )
      if (done) return
      await new Promise((resolve) => setTimeout(resolve, 500))
    }
  }
}

const startupMs = 10_000

/** While the nodes of a cluster start, they do not find each other at first: that is no news. */
function reportProblem({ code, message }: ClustorError): void {
  const isStarting = process.uptime() * 1_000 < startupMs
  if (isStarting && (code === 'ERR_CONNECTION_LOST' || code === 'ERR_PARTITION_UNKNOWN')) return
  // `start` has printed caxton's own command for it.
  if (code === 'ERR_UNAVAILABLE' && message.includes('needs an invitation')) return
  console.error(`${code}: ${message}`)
}
