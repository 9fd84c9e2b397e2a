import { setTimeout as pause } from 'node:timers/promises'

import { ClustorError } from '../../base/errors.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import type { PeerConfig } from '../../transport/wire/handshake.js'
import type { ClusterMembers } from '../members/cluster-members.js'
import type { ReleaseOptions } from '../recovery/log-repairs.js'
import type { Partition } from '../../replica/replica.js'
import type { LeaderCallName, PeerHandlers } from '../peer-calls.js'

/** Answers a call at the leader of its partition. */
export type LeaderHandler = (partition: Partition, request: ControlMap) => Promise<ControlMap>

/** What calls to leaders need from their node. */
export interface LeaderCallPorts {
  readonly members: ClusterMembers
  readonly partition: (name: string) => Partition | undefined
  /** Where the nodes listen that may know the leader of a partition that this one does not hold. */
  readonly holdersOf: (name: string) => readonly string[]
  readonly call: (address: string, request: ControlMap, timeoutMs: number) => Promise<ControlMap>
  readonly handlers: Readonly<Record<LeaderCallName, LeaderHandler>>
}

const defaultTimeoutMs = 10_000
/** Time for an election, once the nodes are back. */
const retryAfterMs = 1_000
const tryAgainMs = 50
const askAllAgainMs = 250
/** A leader that has lost its majority answers nothing. */
const elsewhereTimeoutMs = 3_000

/** Finds the leader of a partition and lets it answer, from whichever node. */
export class LeaderCalls {
  readonly #ports: LeaderCallPorts

  constructor(ports: LeaderCallPorts) {
    this.#ports = ports
  }

  /** Asks until the leader has answered. Every request must be safe to repeat.
   *  @param request with the key `call`, the name of a handler.
   *  @throws ERR_CONTROL_UNAVAILABLE when no leader has answered in time; what the leader refuses. */
  async run(name: string, request: ControlMap, timeoutMs = defaultTimeoutMs): Promise<ControlMap> {
    const endMs = performance.now() + timeoutMs
    for (;;) {
      try {
        return await this.#runOnce(name, request, Math.max(1, endMs - performance.now()))
      } catch (error) {
        if (!isPassing(error)) throw error
        if (performance.now() >= endMs) throw this.#unanswered(name, timeoutMs, error)
        await pause(tryAgainMs)
      }
    }
  }

  /** Asks all other nodes, again and again, until the leader among them has answered: for a partition that this node does not
   *  run. @throws the reason of the signal. */
  async runElsewhere(
    partition: string,
    request: ControlMap,
    { signal, onWait }: ReleaseOptions,
  ): Promise<ControlMap> {
    for (;;) {
      let why = `no leader of ${partition} responds; a majority of the members must be running, not counting this node`
      for (const { address } of this.#ports.members.peers) {
        try {
          return await this.#ports.call(address, { ...request, partition }, elsewhereTimeoutMs)
        } catch (error) {
          signal.throwIfAborted()
          if (error instanceof ClustorError && error.effect === 'later') why = error.message
        }
      }
      onWait(why)
      await pause(askAllAgainMs, undefined, { signal }).catch(() => undefined)
      signal.throwIfAborted()
    }
  }

  peerHandlers(): PeerHandlers {
    const names = Object.keys(this.#ports.handlers) as LeaderCallName[]
    return Object.fromEntries(
      names.map((name) => [name, (request: ControlMap) => this.#answer(request)]),
    )
  }

  /** Answers here, or says that another node leads. */
  #answer(request: ControlMap): Promise<ControlMap> {
    const handler = this.#ports.handlers[request['call'] as LeaderCallName] as
      LeaderHandler | undefined
    if (handler === undefined) return Promise.reject(noHandler(request))
    const name = String(request['partition'])
    const partition = this.#ports.partition(name)
    if (partition?.status().role === 'leader') return handler(partition, request)
    return Promise.reject(new ClustorError('ERR_NOT_LEADER', `another node leads ${name}`))
  }

  async #runOnce(name: string, request: ControlMap, timeoutMs: number): Promise<ControlMap> {
    const { members, partition } = this.#ports
    const status = partition(name)?.status()
    const wanted = { ...request, partition: name }
    if (status?.role === 'leader') return this.#answer(wanted)
    const leader = members.peers.find(({ node }) => node === status?.leader)
    if (leader !== undefined) return this.#callLeader(leader, wanted, timeoutMs)
    return this.#askHolders(name, wanted, timeoutMs)
  }

  #unanswered(partition: string, timeoutMs: number, cause: ClustorError): ClustorError {
    const ageMs = Math.round(this.#ports.partition(partition)?.status().leaderlessMs ?? 0)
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
    for (const address of this.#ports.holdersOf(name)) {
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

const noHandler = ({ call }: ControlMap): ClustorError =>
  new ClustorError('ERR_PROTOCOL', `no leader answers ${String(call)}`)
