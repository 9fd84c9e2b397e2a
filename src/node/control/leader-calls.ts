import { setTimeout as pause } from 'node:timers/promises'

import { ClustorError } from '../../base/errors.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import type { PeerConfig } from '../../transport/wire/handshake.js'
import type { ClusterMembers } from '../members/cluster-members.js'
import type { Partition } from '../../replica/replica.js'
import { nodeClosed } from '../common/node-closed.js'
import type { LeaderCallName, PeerCalls } from '../common/peer-calls.js'
import type { PartitionHost } from '../partitions/partition-host.js'
import type { Authority } from './authority.js'

/** Answers a call at the leader of its partition. */
export type LeaderHandler = (partition: Partition, request: ControlMap) => Promise<ControlMap>

/** What calls to leaders need from their node. */
export interface LeaderCallPorts {
  readonly members: ClusterMembers
  readonly host: Pick<PartitionHost, 'get' | 'sleepers'>
  readonly authority: Authority
  readonly calls: PeerCalls
  readonly call: (address: string, request: ControlMap, timeoutMs: number) => Promise<ControlMap>
  /** Aborted when the node closes or halts. */
  readonly signal: AbortSignal
}

const defaultTimeoutMs = 10_000
/** Time for an election, once the nodes are back. */
const retryAfterMs = 1_000
const tryAgainMs = 50

/** Finds the leader of a partition and lets it answer, from whichever node. */
export class LeaderCalls {
  readonly #ports: LeaderCallPorts

  constructor(ports: LeaderCallPorts) {
    this.#ports = ports
  }

  /** Asks until the leader has answered. Every request must be safe to repeat.
   *  @param request with the key `call`, the name of a handler.
   *  @throws ERR_CONTROL_UNAVAILABLE when no leader has answered in time; ERR_CLOSED; what the leader refuses. */
  async run(name: string, request: ControlMap, timeoutMs = defaultTimeoutMs): Promise<ControlMap> {
    const endMs = performance.now() + timeoutMs
    for (;;) {
      try {
        return await this.#runOnce(name, request, Math.max(1, endMs - performance.now()))
      } catch (error) {
        if (!isPassing(error)) throw error
        if (this.#ports.signal.aborted) throw nodeClosed()
        if (performance.now() >= endMs) throw this.#unanswered(name, timeoutMs, error)
        await pause(tryAgainMs)
      }
    }
  }

  /** Answers these calls from now on: here if this node leads, and otherwise by saying that another one does. */
  serve(handlers: Readonly<Record<LeaderCallName, LeaderHandler>>): void {
    for (const [call, handle] of Object.entries(handlers)) {
      const answer = (request: ControlMap): Promise<ControlMap> => {
        const name = String(request['partition'])
        const partition = this.#ports.host.get(name)
        if (partition?.status().role === 'leader') return handle(partition, request)
        return Promise.reject(new ClustorError('ERR_NOT_LEADER', `another node leads ${name}`))
      }
      this.#ports.calls.add({ [call]: answer })
    }
  }

  async #runOnce(name: string, request: ControlMap, timeoutMs: number): Promise<ControlMap> {
    const { members, host, calls } = this.#ports
    host.sleepers.beginWake(name, 'work')
    const status = host.get(name)?.status()
    const wanted = { ...request, partition: name }
    if (status?.role === 'leader') return calls.answer(wanted)
    const leader = members.peers.find(({ node }) => node === status?.leader)
    if (leader !== undefined) return this.#callLeader(leader, wanted, timeoutMs)
    // A call might reach a peer before it has heard of the wake, and make it campaign too.
    if (host.sleepers.seemsAsleep(name))
      throw new ClustorError('ERR_NOT_LEADER', `${name} is waking`)
    return this.#askHolders(name, wanted, timeoutMs)
  }

  #unanswered(partition: string, timeoutMs: number, cause: ClustorError): ClustorError {
    const ageMs = Math.round(this.#ports.host.get(partition)?.status().leaderlessMs ?? 0)
    const message = `no leader of ${partition} has answered within ${timeoutMs} ms: ${cause.message}; a majority of its nodes must be running; clustor why shows which are down`
    const fields = { partition, ageMs, retryAfterMs }
    return new ClustorError('ERR_CONTROL_UNAVAILABLE', message, {
      cause,
      outcome: 'unknown',
      fields,
    })
  }

  /** By the address in this node's own table; where nobody listens any more, by the one that the leader has told the cluster. */
  async #callLeader(
    { replica, address }: PeerConfig,
    request: ControlMap,
    timeoutMs: number,
  ): Promise<ControlMap> {
    const { members, call } = this.#ports
    try {
      return await call(address, request, timeoutMs)
    } catch (error) {
      const told = members.get(replica)?.listen ?? address
      const isGone = error instanceof ClustorError && error.code === 'ERR_CONNECTION_LOST'
      if (!isGone || told === address) throw error
      return call(told, request, timeoutMs)
    }
  }

  /** One of them leads, or the next round finds one that does. */
  async #askHolders(name: string, request: ControlMap, timeoutMs: number): Promise<ControlMap> {
    let last = new ClustorError('ERR_NOT_LEADER', `no leader is known for ${name}`)
    const holders = this.#ports.authority.holdersOf(name).map(({ node }) => node)
    for (const { node, address } of this.#ports.members.peers) {
      if (!holders.includes(node)) continue
      try {
        return await this.#ports.call(address, request, timeoutMs)
      } catch (error) {
        if (!isPassing(error)) throw error
        last = error
      }
    }
    throw last
  }
}

const isPassing = (error: unknown): error is ClustorError =>
  error instanceof ClustorError && error.retryable
