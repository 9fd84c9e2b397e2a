/** What the nodes hold of a partition that has no leader to ask. */
import path from 'node:path'

import { readPartitionName } from '../../config/settings.js'
import { isPresent } from '../../os/is-present.js'
import { readInteger } from '../../transport/wire/control-codec.js'
import type { PartitionHost } from '../partitions/partition-host.js'
import { askForCopies } from '../replicas/ask-peers.js'
import type { CopyState, Peers } from '../replicas/ask-peers.js'
import { Trash } from '../replicas/copies.js'
import type { Creation } from '../replicas/copies.js'
import type { PeerHandlers } from '../common/peer-calls.js'

/** What a census needs from its node. */
export interface CopyCensusPorts extends Peers {
  readonly dataDir: string
  readonly host: Pick<PartitionHost, 'get'>
}

export class CopyCensus {
  readonly #ports: CopyCensusPorts

  constructor(ports: CopyCensusPorts) {
    this.#ports = ports
  }

  peerHandlers(): PeerHandlers {
    return {
      copy: async (request) => {
        const name = readPartitionName(request['partition'], 'a call')
        return { state: await this.#ownState({ name, created: readInteger(request, 'created') }) }
      },
    }
  }

  /** Whether a running node has, or may have, the files of a deleted partition. */
  async hasCopy(creation: Creation): Promise<boolean> {
    const states = [await this.#ownState(creation), ...(await askForCopies(this.#ports, creation))]
    return states.some((state) => state !== 'none' && state !== 'unreachable')
  }

  async #ownState(creation: Creation): Promise<CopyState> {
    const { dataDir, members, host } = this.#ports
    const { name, created } = creation
    // The directory is looked at first: it moves to the trash, not back, while the partition is deleted.
    if ((members.held[name] ?? 0) === created) {
      const open = host.get(name)
      if (open !== undefined) return open.status().lastIndex > 0 ? 'filled' : 'empty'
      if (isPresent(path.join(dataDir, name, 'identity.json'))) return 'closed'
    }
    return (await new Trash(dataDir, () => members.self).find(creation)) === undefined
      ? 'none'
      : 'trashed'
  }
}
