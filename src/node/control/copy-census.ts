/** Asks the other nodes what they hold of a partition that has no leader to ask. */
import { existsSync } from 'node:fs'
import path from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'

import { ClustorError } from '../../base/errors.js'
import { readPartitionName } from '../../config/settings.js'
import { readInteger } from '../../transport/wire/control-codec.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import type { ClusterMembers } from '../members/cluster-members.js'
import type { PartitionHost } from '../partitions/partition-host.js'
import { Trash } from './trash.js'
import type { Creation } from './trash.js'
import type { PeerHandlers } from '../peer-calls.js'

/** What a census needs from its node. */
export interface CopyCensusPorts {
  readonly dataDir: string
  readonly members: ClusterMembers
  readonly host: Pick<PartitionHost, 'get'>
  readonly call: (address: string, request: ControlMap) => Promise<ControlMap>
  readonly onProblem: (error: ClustorError) => void
}

/** `closed`: a log whose contents the node cannot tell yet. `unknown`: the node's version does not answer the question. */
type CopyState = 'none' | 'empty' | 'filled' | 'closed' | 'trashed' | 'unknown' | 'unreachable'

const askAgainMs = 250
/** Nodes that start together are no reason to say anything. */
const quietRounds = 12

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

  /** Waits until some node has entries of a partition that its program opens itself, or all have none. @throws the reason of the signal. */
  async isAbsentEverywhere(name: string, signal: AbortSignal): Promise<boolean> {
    for (let round = 1; ; round++) {
      const states = await this.#askPeers({ name, created: 0 })
      if (states.some((state) => state === 'filled' || state === 'unknown')) return false
      if (states.every((state) => state === 'none' || state === 'empty')) return true
      if (round === quietRounds) this.#ports.onProblem(waitsForAll(name))
      await pause(askAgainMs, undefined, { signal }).catch(() => signal.throwIfAborted())
    }
  }

  /** Whether a running node has, or may have, the files of a deleted partition. */
  async hasCopy(creation: Creation): Promise<boolean> {
    const states = [await this.#ownState(creation), ...(await this.#askPeers(creation))]
    return states.some((state) => state !== 'none' && state !== 'unreachable')
  }

  #askPeers({ name: partition, created }: Creation): Promise<CopyState[]> {
    const { members, call } = this.#ports
    const asked = members.peers.map(({ address }) =>
      call(address, { call: 'copy', partition, created }).then(
        ({ state }) => state as CopyState,
        (error: unknown) =>
          error instanceof ClustorError && error.code === 'ERR_PROTOCOL'
            ? 'unknown'
            : 'unreachable',
      ),
    )
    return Promise.all(asked)
  }

  async #ownState(creation: Creation): Promise<CopyState> {
    const { dataDir, members, host } = this.#ports
    const { name, created } = creation
    // The directory is looked at first: it moves to the trash, not back, while the partition is deleted.
    if ((members.held[name] ?? 0) === created) {
      const open = host.get(name)
      if (open !== undefined) return open.status().lastIndex > 0 ? 'filled' : 'empty'
      if (existsSync(path.join(dataDir, name, 'identity.json'))) return 'closed'
    }
    return (await new Trash(dataDir, () => members.self).find(creation)) === undefined
      ? 'none'
      : 'trashed'
  }
}

const waitsForAll = (partition: string): ClustorError =>
  new ClustorError(
    'ERR_UNAVAILABLE',
    `the log of partition ${partition} is missing on this node; start the other nodes, which give it back or confirm that none has it`,
    { fields: { partition } },
  )
