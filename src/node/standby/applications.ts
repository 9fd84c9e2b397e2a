/** A node's part in `standby`. Every node has it, because a node without the application can still lead its database. */
import type { ApplicationStatus } from '../../apply/state-machine.js'
import { ClustorError } from '../../base/errors.js'
import { databaseOf } from '../../database/runtime/database.js'
import type { ApplicationFence } from '../../database/standby/fence.js'
import type { ApplicationFacts } from '../../telemetry/facts.js'
import type { SettingPorts } from '../../telemetry/setting-exchange.js'
import { readInteger, readText } from '../../transport/wire/control-codec.js'
import type { PeerHandlers } from '../common/peer-calls.js'
import type { ClusterMembers } from '../members/cluster-members.js'
import type { PeerNetwork } from '../members/peer-network.js'
import { typedMachineOf } from '../partitions/typed-replica.js'
import { Announcements, generationIn } from './announcements.js'
import { handOver } from './handover.js'
import type { StandbyMount, StandbyPorts } from './ports.js'
import { Standby } from './standby.js'
import type { StandbySettings } from './standby.js'
import { settledMs } from './succession.js'

export interface ApplicationPorts
  extends Omit<StandbyPorts, 'announcements' | 'silenceAtLeader'>, Pick<SettingPorts, 'channel'> {
  readonly members: Pick<ClusterMembers, 'peers'>
  readonly callReplica: PeerNetwork['callReplica']
}

const callTimeoutMs = 1_000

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
  #own: Standby | null = null

  constructor(ports: ApplicationPorts) {
    const peers = (): string[] => ports.members.peers.map(({ node }) => node)
    this.#ports = {
      ...ports,
      announcements: new Announcements({ ...ports, peers }),
      silenceAtLeader: (partition, fence) => this.#silenceAtLeader(partition, fence),
    }
  }

  /** Whether this node's application is the active one. */
  get isActive(): boolean {
    return this.#own?.isActive ?? false
  }

  /** Makes this node's application a standby. No connection may have used its mounts yet. */
  standBy(mounts: readonly StandbyMount[], settings: StandbySettings): Standby {
    return (this.#own = new Standby(mounts, settings, this.#ports))
  }

  handOver(to: string, timeoutMs: number): Promise<ApplicationStatus> {
    return handOver(this.#ports, to, timeoutMs)
  }

  peerHandlers(): PeerHandlers {
    return {
      'application-silence': (request) => {
        const application = { node: readText(request, 'node'), id: readText(request, 'id') }
        const silentMs = this.#ports.announcements.silenceOf(application)
        return Promise.resolve({ silentMs: Math.min(Math.floor(silentMs), 2 ** 31 - 1) })
      },
    }
  }

  /** One row for each application that runs or waits on any node, named after its first database. */
  facts(): ApplicationFacts[] {
    const heard = this.#ports.announcements.recent()
    const own = this.#own?.partitions[0]
    const names = new Set(
      [own ?? [], heard.flatMap(({ databases }) => databases[0]?.[0] ?? [])].flat(),
    )
    return [...names].map((partition) => {
      const status = databaseOf(typedMachineOf(this.#ports.replica(partition)))?.application ?? null
      const nodesAs = (wanted: string): string[] =>
        heard
          .filter((each) => each.role === wanted && generationIn(each, partition) !== undefined)
          .map(({ node }) => node)
      const isRunning = status !== null && !status.ended && nodesAs('active').includes(status.node)
      const hasSettled = isRunning && Date.now() - status.sinceMs > settledMs
      return {
        partition,
        status,
        isRunning,
        isActiveHere: partition === own && this.isActive,
        lacksStandby: this.#ports.members.peers.length > 0 && nodesAs('standby').length === 0,
        crashCount: hasSettled ? 0 : (status?.crashCount ?? 0),
        overdue: partition === own ? (this.#own?.overdue ?? null) : null,
      }
    })
  }

  async #silenceAtLeader(partition: string, { node, id }: ApplicationFence): Promise<number> {
    const { members, announcements, callReplica } = this.#ports
    const leader = this.#ports.replica(partition)?.status().leader
    if (leader === this.#ports.node) return announcements.silenceOf({ node, id })
    const peer = members.peers.find((each) => each.node === leader)
    if (peer === undefined) throw new ClustorError('ERR_UNAVAILABLE', `${partition} has no leader`)
    const request = { call: 'application-silence', node, id }
    return readInteger(await callReplica(peer.replica, request, callTimeoutMs), 'silentMs')
  }
}
