/** What a node does when one of its logs is lost, or older than the others remember. */
import { setTimeout as pause } from 'node:timers/promises'

import type { ClustorError } from '../../base/errors.js'
import { asIndex } from '../../base/ids.js'
import { readInteger } from '../../transport/wire/control-codec.js'
import type { LeaderCalls } from '../control/leader-calls.js'
import type { AnchorExchange, FoundLog } from '../members/anchor-exchange.js'
import type { ClusterMembers } from '../members/cluster-members.js'
import type { PeerNetwork } from '../members/peer-network.js'
import type { LogRepairPorts, Release, ReleaseOptions } from './log-repairs.js'
import type { LeftBehind } from './set-aside.js'

interface StaleLogPorts extends Pick<PeerNetwork, 'call'> {
  readonly members: ClusterMembers
  readonly anchors: AnchorExchange
  readonly leaderCalls: LeaderCalls
  readonly leftBehind: LeftBehind
  readonly replacesStaleLogs: () => boolean
  /** Ends with the node. */
  readonly signal: AbortSignal
  readonly onProblem: (error: ClustorError) => void
}

const askAgainMs = 250

export class StaleLogs {
  readonly #ports: StaleLogPorts

  constructor(ports: StaleLogPorts) {
    this.#ports = ports
  }

  /** @throws ERR_LOG_ROLLED_BACK; unless stale logs are replaced, the node's owner hears of it, too, when the others can do without this node. */
  assertNewest(log: FoundLog): void {
    try {
      this.#ports.anchors.assertNewest(log)
    } catch (error) {
      if (this.#ports.replacesStaleLogs()) throw error
      this.#ports.onProblem(error as ClustorError)
      this.#untilDispensable(log.partition).then(
        () => {
          this.#ports.leftBehind.note(error as ClustorError, this.#ports.members.self)
        },
        () => undefined,
      )
      throw error
    }
  }

  /** This replica has lost its log: the leader of the partition lets go of it. See LogRepairPorts. */
  async release(
    { partition, ...history }: Parameters<LogRepairPorts['release']>[0],
    options: ReleaseOptions,
  ): Promise<Release> {
    const request = { call: 'release', replica: this.#ports.members.self, ...history }
    const answer = await this.#ports.leaderCalls.runElsewhere(partition, request, options)
    return { index: asIndex(readInteger(answer, 'index')), epoch: Number(answer['epoch'] ?? 0) }
  }

  /** Resolves when another node leads the partition, and a majority follows it. @throws when this node closes. */
  async #untilDispensable(partition: string): Promise<void> {
    for (;;) {
      const asked = this.#ports.members.peers.map(({ address }) =>
        this.#ports.call(address, { call: 'confirm', partition }),
      )
      const answers = await Promise.allSettled(asked)
      if (answers.some(({ status }) => status === 'fulfilled')) return
      await pause(askAgainMs, undefined, { signal: this.#ports.signal })
    }
  }
}
