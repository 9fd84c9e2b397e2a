/** A node's part in `standby`. Every node has it, because a node without the application can still lead its database. */
import type { ApplicationStatus } from '../../apply/state-machine.js'
import { ClustorError } from '../../base/errors.js'
import { databaseOf } from '../../database/runtime/database.js'
import { fenceOf } from '../../database/standby/fence.js'
import type { ApplicationFence } from '../../database/standby/fence.js'
import type { PartitionStatus } from '../../replica/status/partition-status.js'
import type { ApplicationFacts } from '../../telemetry/facts.js'
import type { SettingPorts } from '../../telemetry/setting-exchange.js'
import { readInteger, readText } from '../../transport/wire/control-codec.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import type { PeerHandlers } from '../common/peer-calls.js'
import type { ClusterMembers } from '../members/cluster-members.js'
import type { PeerNetwork } from '../members/peer-network.js'
import { typedMachineOf } from '../partitions/typed-replica.js'
import { Announcements, generationIn } from './announcements.js'
import { handOver } from './handover.js'
import { Migrator } from './migrator.js'
import type { MigratedMount, MigratorSettings } from './migrator.js'
import type { StandbyMount, StandbyPorts } from './ports.js'
import { Standby } from './standby.js'
import type { StandbySettings } from './standby.js'
import { settledMs } from './succession.js'

export interface ApplicationPorts
  extends
    Omit<StandbyPorts, 'announcements' | 'silenceAtLeader' | 'hasPeers' | 'assertReadyOn'>,
    Pick<SettingPorts, 'channel'> {
  readonly members: Pick<ClusterMembers, 'peers' | 'self'>
  readonly callReplica: PeerNetwork['callReplica']
  readonly connectedNodes: () => readonly string[]
  /** A drain waits until the returned function is called, or for `shutdownTimeoutMs`. */
  readonly delayDrain: () => () => void
}

const callTimeoutMs = 1_000
const readinessTimeoutMs = 2_000

/** `clustor/register` needs them, but they are no part of a node's public API. */
const applicationsByNode = new WeakMap<object, Applications>()

export function attachApplications(node: object, applications: Applications): void {
  applicationsByNode.set(node, applications)
}

export function applicationsOf(node: object): Applications {
  const applications = applicationsByNode.get(node)
  if (applications === undefined) throw new TypeError('expected a Node')
  return applications
}

export class Applications {
  readonly #ports: ApplicationPorts & StandbyPorts
  readonly #migrations: ReturnType<SettingPorts['channel']>
  #own: Standby | null = null
  /** The node whose migrator has last written beside this node's application. */
  #migratedBy: string | null = null

  constructor(ports: ApplicationPorts) {
    const peers = (): string[] => ports.members.peers.map(({ node }) => node)
    this.#ports = {
      ...ports,
      announcements: new Announcements({ ...ports, peers }),
      hasPeers: () => ports.members.peers.length > 0,
      assertReadyOn: (node) =>
        this.#call(node, { call: 'standby-readiness' }, readinessTimeoutMs + callTimeoutMs),
      silenceAtLeader: (partition, fence) => this.#silenceAtLeader(partition, fence),
    }
    this.#migrations = ports.channel('_migrator', {
      receive: (from) => {
        if (this.#own?.isActive === true) this.#migratedBy = from
      },
      disconnected: () => undefined,
    })
  }

  /** Whether this node's application is the active one. */
  get isActive(): boolean {
    return this.#own?.isActive ?? false
  }

  /** Whether the application that a fence names has been heard lately. */
  isRunning({ node, ended }: Pick<ApplicationStatus, 'node' | 'ended'>): boolean {
    return ended === undefined && this.#ports.announcements.isActiveOn(node)
  }

  /** Adds what a replica cannot know. */
  readonly completeStatus = (status: PartitionStatus): PartitionStatus => {
    const { application } = status
    if (application === undefined) return status
    return { ...status, application: { ...application, isRunning: this.isRunning(application) } }
  }

  /** Makes this node's application a standby. No connection may have used its mounts yet. */
  standBy(mounts: readonly StandbyMount[], settings: StandbySettings): Standby {
    return (this.#own = new Standby(mounts, settings, this.#ports))
  }

  /** Makes this node's migrator take over before its first write. No connection may have used its mounts yet. */
  migrate(mounts: readonly MigratedMount[], settings: MigratorSettings): Migrator {
    return new Migrator(mounts, settings, this.#ports)
  }

  /** Call it when a migrator has written without taking over. It tells the active application's node, which then has a note in `why`.
   *  @returns that node; null if there is none. */
  reportMigration({ database }: MigratedMount): string | null {
    try {
      const fence = fenceOf(database.machine)
      if (fence === null || !this.#ports.announcements.mayRunElsewhere(fence)) return null
      if (this.#ports.mayUse('release-0-8')) this.#migrations.send(fence.node, Buffer.from('{}'))
      return fence.node
    } catch {
      // The replica has just stopped. The write has succeeded all the same.
      return null
    }
  }

  handOver(to: string, timeoutMs: number): Promise<ApplicationStatus> {
    // On the active node, the handover itself causes a drain, and the reply must be sent before the node closes.
    const allowDrain = this.#ports.delayDrain()
    return handOver(this.#ports, to, timeoutMs).finally(() => setImmediate(allowDrain))
  }

  peerHandlers(): PeerHandlers {
    return {
      'standby-readiness': async () => {
        if (this.#own === null) throw new ClustorError('ERR_UNAVAILABLE', 'it runs no standby')
        await this.#own.assertReady(readinessTimeoutMs)
        return {}
      },
      'application-silence': (request) => {
        const application = { node: readText(request, 'node'), id: readText(request, 'id') }
        const silentMs = this.#ports.announcements.silenceOf(application)
        return Promise.resolve({ silentMs: Math.min(Math.floor(silentMs), 2 ** 31 - 1) })
      },
    }
  }

  /** One row for each application that runs or waits on any node, named after its first database. */
  facts(): ApplicationFacts[] {
    const { announcements, connectedNodes } = this.#ports
    const heard = announcements.recent()
    // A node that is back, and announces nothing, no longer has `standby`.
    const missed = announcements
      .all()
      .filter(({ node, role }) => role === 'active' && !connectedNodes().includes(node))
    const own = this.#own?.partitions[0]
    const names = new Set([...heard, ...missed].flatMap(({ databases }) => databases[0]?.[0] ?? []))
    if (own !== undefined) names.add(own)
    return [...names].map((partition) => {
      const status = databaseOf(typedMachineOf(this.#ports.replica(partition)))?.application ?? null
      const nodesAs = (wanted: string): string[] =>
        heard
          .filter((each) => each.role === wanted && generationIn(each, partition) !== undefined)
          .map(({ node }) => node)
      const isRunning = status !== null && this.isRunning(status)
      const isAbandoned = nodesAs('active').length + nodesAs('standby').length === 0
      const hasSettled = isRunning && Date.now() - status.sinceMs > settledMs
      return {
        partition,
        status,
        isRunning,
        isActiveHere: partition === own && this.isActive,
        blockedMs: partition === own ? (this.#own?.blockedMs ?? 0) : 0,
        migratedBy: partition === own && this.isActive ? this.#migratedBy : null,
        lacksStandby: this.#ports.hasPeers() && nodesAs('standby').length === 0,
        crashCount: hasSettled ? 0 : (status?.crashCount ?? 0),
        overdue:
          partition === own
            ? (this.#own?.overdue ?? null)
            : isAbandoned
              ? { obstacle: 'it has no standby' }
              : null,
      }
    })
  }

  async #silenceAtLeader(partition: string, { node, id }: ApplicationFence): Promise<number> {
    const leader = this.#ports.replica(partition)?.status().leader ?? null
    if (leader === null) throw new ClustorError('ERR_UNAVAILABLE', `${partition} has no leader`)
    const request = { call: 'application-silence', node, id }
    return readInteger(await this.#call(leader, request, callTimeoutMs), 'silentMs')
  }

  async #call(node: string, request: ControlMap, timeoutMs: number): Promise<ControlMap> {
    const { members, callReplica } = this.#ports
    const replica =
      node === this.#ports.node
        ? members.self
        : members.peers.find((peer) => peer.node === node)?.replica
    if (replica === undefined) throw new ClustorError('ERR_UNAVAILABLE', `${node} is not a member`)
    return callReplica(replica, request, timeoutMs)
  }
}
