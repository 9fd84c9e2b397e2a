import { randomBytes } from 'node:crypto'

import { SeededRandom } from '../../base/random.js'
import type { NodeConfig } from '../../config/node-config.js'
import { TcpPeerTransport } from '../../transport/peer/peer-transport.js'
import type { PeerTransportOptions } from '../../transport/peer/peer-transport.js'
import { decodeFrames } from '../../wal/native-replica-log.js'
import type { ClusterMembers } from '../members/cluster-members.js'
import { groupOptions } from '../common/option-groups.js'

/** Listens for the other nodes, and dials them. @throws ERR_IO when the address cannot be had. */
export function listenForPeers(
  { cluster, nodeId, listen, options }: NodeConfig,
  { self, peers }: ClusterMembers,
  handlers: Pick<
    PeerTransportOptions,
    | 'onCall'
    | 'onPull'
    | 'onForwarder'
    | 'onWanted'
    | 'onProblem'
    | 'credentials'
    | 'introduce'
    | 'onHello'
  >,
): Promise<TcpPeerTransport> {
  return TcpPeerTransport.listen({
    cluster,
    node: nodeId,
    replica: self,
    listen,
    peers,
    decodeFrames: (bytes) => decodeFrames(bytes).range,
    random: new SeededRandom(randomBytes(4).readUInt32LE()),
    options: groupOptions(options, 'transport'),
    ...handlers,
  })
}
