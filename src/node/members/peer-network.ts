import { setMaxListeners } from 'node:events'

import { ClustorError } from '../../base/errors.js'
import type { ReplicaId } from '../../base/ids.js'
import type { TcpPeerTransport } from '../../transport/peer/peer-transport.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import type { PeerCalls } from '../common/peer-calls.js'
import type { ClusterMembers } from './cluster-members.js'

/** The way to the other nodes. */
export interface PeerNetwork {
  readonly call: (address: string, request: ControlMap, timeoutMs?: number) => Promise<ControlMap>
  /** Calls a connected peer, or this node itself. */
  readonly callReplica: (
    id: ReplicaId,
    request: ControlMap,
    timeoutMs: number,
  ) => Promise<ControlMap>
  readonly isConnected: (replica: ReplicaId) => boolean
}

const callTimeoutMs = 1_000

/** Also keeps the transport's identity and peers in step with the members.
 *  @param ports.signal ends every call, in progress or later, with its reason. */
export function connectPeers({
  members,
  transport,
  calls,
  signal,
}: {
  readonly members: ClusterMembers
  readonly transport: TcpPeerTransport
  readonly calls: PeerCalls
  readonly signal: AbortSignal
}): PeerNetwork {
  setMaxListeners(0, signal)
  members.onChange(() => {
    if (transport.replica !== members.self) transport.identify(members.self)
    transport.setPeers(members.peers)
  })
  const network: PeerNetwork = {
    call: (address, request, timeoutMs = callTimeoutMs) => {
      const { clusterId } = members
      const whole = clusterId === null ? request : { ...request, clusterId }
      return transport.call(address, whole, { timeoutMs, signal })
    },
    callReplica: async (id, request, timeoutMs) => {
      if (id === members.self) return calls.answer(request)
      const peer = members.peers.find(({ replica }) => replica === id)
      if (peer && network.isConnected(id)) return network.call(peer.address, request, timeoutMs)
      throw new ClustorError('ERR_UNAVAILABLE', `${peer?.node ?? `replica ${id}`} is unreachable`)
    },
    isConnected: (replica) =>
      transport.status().some((peer) => peer.replica === replica && peer.state === 'connected'),
  }
  return network
}
