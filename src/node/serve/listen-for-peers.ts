import { randomBytes } from 'node:crypto'

import { SeededRandom } from '../../base/random.js'
import type { NodeConfig } from '../../config/node-config.js'
import { loadAddon } from '../../native/addon.js'
import { toClustorError } from '../../native/native-error.js'
import type { EntryRange } from '../../raft/entry-range.js'
import { TcpPeerTransport } from '../../transport/peer/peer-transport.js'
import type { PeerTransportOptions } from '../../transport/peer/peer-transport.js'
import { toEntryRange } from '../../wal/recovered.js'
import type { ClusterMembers } from '../members/cluster-members.js'
import { groupOptions } from '../common/option-groups.js'

/** Listens for the other nodes, and dials them. @throws ERR_IO when the address cannot be had. */
export function listenForPeers(
  { cluster, nodeId, listen, options }: NodeConfig,
  { self, peers }: ClusterMembers,
  handlers: Pick<
    PeerTransportOptions,
    'onCall' | 'onPull' | 'onProblem' | 'credentials' | 'introduce' | 'onHello'
  >,
): Promise<TcpPeerTransport> {
  return TcpPeerTransport.listen({
    cluster,
    node: nodeId,
    replica: self,
    listen,
    peers,
    decodeFrames,
    random: new SeededRandom(randomBytes(4).readUInt32LE()),
    options: groupOptions(options, 'transport'),
    ...handlers,
  })
}

/** Checks received frames: every checksum, contiguous indexes, terms that never fall. */
function decodeFrames(bytes: Uint8Array): EntryRange {
  try {
    return toEntryRange(loadAddon().parseFrames(bytes))
  } catch (error) {
    throw toClustorError(error)
  }
}
