import path from 'node:path'
import { setTimeout } from 'node:timers/promises'
import type { NodeOptions } from 'clustor'
import { Node } from 'clustor'
import type { Credentials } from 'clustor/security'
import { adminUrl, hostOf, portOf } from '../address.js'
import { readElections } from '../boot/environment.js'
import { Activations } from '../cluster/activations.js'
import type { FeedSource } from '../cluster/feeds.js'
import { Feed } from '../cluster/feeds.js'
import { NodeNames, nodeOf, spiffeOf } from '../cluster/identity.js'
import { Peers } from '../cluster/peers.js'
import { Versions } from '../cluster/versions.js'
import { startDeliveries } from '../delivery/deliveries.js'
import { SecretFiles } from '../delivery/secret-files.js'
import { CeptraError } from '../errors.js'
import {
  boundedGate,
  editsGate,
  fleetGate,
  isolationGate,
  lifecycleGate,
  overlapsGate,
  runsGate,
  scaleGate,
} from '../engine/installed.js'
import { routes } from '../http/routes.js'
import { startDuties } from '../partition/duties.js'
import { Partitions } from '../partition/partitions.js'
import { registerMetrics } from '../telemetry/registry.js'
import type { SystemLog } from '../telemetry/system-log.js'
import { Background } from '../waiting.js'
import { BootSettings } from './boot-settings.js'
import { ConsolePage } from './console-page.js'
import { Maintenance } from './maintenance.js'
import { healthOf } from './readiness.js'
import type { Services } from './services.js'

/** How to open a node of ceptra. */
export interface CeptraOptions {
  readonly node: Omit<NodeOptions, 'admin' | 'onProblem' | 'machines' | 'partitions'>
  readonly partitionCount: number
  /** Where to answer HTTP, `host:port`. */
  readonly adminBind: string
  /** The host that others reach this node at; by default the one it binds. */
  readonly advertiseHost?: string
  /** The only directory from which sinks read files; by default `secrets` in the data directory. */
  readonly secretsDir?: string
  /** Null for a node that is its own control plane. */
  readonly feeds: FeedSource | null
  readonly systemLog: SystemLog
  /** The node cannot go on, and has to be closed. */
  readonly onFailure?: (error: Error) => void
  /** An operator has asked for a forced recovery, for which the node has to be closed. */
  readonly onForceRecovery?: () => void
}

const defaultElections = readElections({})

/** A node of ceptra: the log, an engine for each partition, and HTTP in front of them. */
export class Ceptra {
  readonly services: Services
  readonly #background: Background

  /** Resolves when the listeners are open. The node finds its cluster and reads the feeds afterwards: it may be their source itself. */
  static async open(options: CeptraOptions): Promise<Ceptra> {
    const { systemLog, adminBind, partitionCount } = options
    let ceptra: Ceptra | null = null
    const services = (): Services => {
      if (ceptra !== null) return ceptra.services
      throw new CeptraError('ERR_NO_LEADER', 'the node is starting')
    }
    const bootSettings = await BootSettings.read(options.node.dataDir)
    const partitions = new Partitions(partitionCount, () => opening)
    const opening: Promise<Node> = Node.open({
      ...defaultElections,
      retainLogMs: bootSettings.values.log_retention_ms,
      retainLogBytes: Math.floor(bootSettings.values.log_retention_bytes / partitionCount),
      ...options.node,
      gates: [
        boundedGate,
        lifecycleGate,
        fleetGate,
        isolationGate,
        runsGate,
        editsGate,
        overlapsGate,
        scaleGate,
      ],
      machines: { ceptra: partitions.makeMachine },
      partitions: partitions.names,
      admin: { listen: adminBind, routes: [(app) => routes(services)(app as never)] },
      onProblem: ({ code, message }) => systemLog.tell('node', message, { code }),
    })
    const node = await partitions.attach().catch(async (error: unknown) => {
      await partitions.close()
      throw error
    })
    const identity = node.credentials ?? null
    ceptra = new Ceptra({ node, partitions, identity, bootSettings }, options)
    return ceptra
  }

  private constructor(
    parts: Pick<Services, 'node' | 'partitions' | 'identity' | 'bootSettings'>,
    options: CeptraOptions,
  ) {
    const { node, partitions, identity } = parts
    const { systemLog, adminBind, feeds } = options
    const tls = () => identity?.clientOptions()
    const onWrongSource = (error: Error): void => options.onFailure?.(error)
    const { electionTimeoutMsMax } = { ...defaultElections, ...options.node }
    const peers = new Peers(node, tls, electionTimeoutMsMax)
    const port = portOf(node.admin?.addresses[0] ?? adminBind)
    this.services = {
      ...parts,
      url: adminUrl(`${hostOf(adminBind)}:${port}`, options.advertiseHost),
      dataDir: options.node.dataDir,
      peers,
      versions: new Versions({ node, partitions, peers }),
      secrets: new SecretFiles(options.secretsDir ?? path.join(options.node.dataDir, 'secrets')),
      maintenance: new Maintenance({ node, partitions, backupTo: options.node.backupTo ?? null }),
      feeds: feeds === null ? [] : Feed.allOf(feeds, { systemLog, identity, onWrongSource }),
      systemLog,
      forceRecovery: () => options.onForceRecovery?.(),
    }
    this.#background = new Background((kind, message) => systemLog.tell(kind, message))
    this.#show()
    this.#work()
    if (identity !== null) this.#tendIdentity(identity, options.node)
  }

  /** Resolves when the node has found its cluster and has opened every partition.
   *  @throws why a log cannot be opened; ERR_SETTING when the cluster has another number of partitions; ERR_CLOSED. */
  async started(): Promise<void> {
    const { node, partitions } = this.services
    await node.ready()
    const { signal } = this.#background
    while (!node.control.hasBegun) await setTimeout(20, undefined, { signal })
    const count = node.control.routing().length
    if (count !== partitions.names.length) {
      const message = `CEPTRA_PARTITIONS must be ${count}, as when the cluster began, for it decides where each key goes; it is ${partitions.names.length}`
      throw new CeptraError('ERR_SETTING', message)
    }
    await Promise.all(partitions.names.map((name) => node.whenOpen(name)))
  }

  async close(): Promise<void> {
    await Promise.all([this.#background.close(), this.services.node.close()])
    await this.services.partitions.close()
  }

  #show(): void {
    const { node } = this.services
    node.health.add('ceptra', () => healthOf(this.services))
    node.why.setCommands({
      start: 'ceptra start',
      lostMajority: `leave ${node.nodeId} running, mark the lost nodes "ready": false in spec.json, start standby pods or lower cp_quorum, and run \`bootstrapper plan spec.json --apply\` on its machine. Then continue with ceptra's docs/disaster_recovery.md, "Control-plane quorum loss".`,
    })
    const page = new ConsolePage(this.services)
    node.pages.add(
      { name: 'ceptra', key: 'e' },
      (about) => page.show(about),
      () => ({ count: page.firing, of: 'alerts firing' }),
    )
    if (node.registry !== null) registerMetrics(node.registry, this.services)
  }

  #work(): void {
    const { node, partitions, peers, feeds, url, maintenance, bootSettings } = this.services
    const background = this.#background
    const activations = new Activations(node, partitions)
    background.repeat('control', 100, async () => {
      if (!node.control.hasBegun) return
      // Around restored logs a cluster begins with closed gates. No version of ceptra with a control plane could come back behind this one.
      const hasFeeds = node.control
        .features()
        .some(({ gate, isEnabled }) => gate === 'feeds' && isEnabled)
      if (!hasFeeds) await node.cluster.finalizeUpgrade()
      if (peers.urlOf(node.nodeId) !== url) await node.control.announce(url)
      await activations.tend()
    })
    maintenance.start(background)
    background.repeat('settings', 200, () => bootSettings.follow(partitions))
    for (const name of partitions.names) startDuties(name, this.services, background)
    startDeliveries(this.services, background)
    for (const feed of feeds) background.repeat('feed', 500, () => feed.poll(background.signal))
  }

  #tendIdentity(identity: Credentials, { members = {}, nodeId }: CeptraOptions['node']): void {
    const background = this.#background
    if (nodeOf(spiffeOf(identity.certificate)) !== null) return
    const peers = Object.entries(members).flatMap(([name, { listen }]) =>
      name === nodeId ? [] : [listen],
    )
    const names = new NodeNames(this.services.node, identity, peers)
    background.repeat('identity', 500, () => names.meetPeers())
    background.repeat('identity', 500, () => names.enterOwn())
  }
}
