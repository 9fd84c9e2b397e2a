/** Asks the voters of a partition whether their disk budgets have room for a write. */
import { setTimeout as pause } from 'node:timers/promises'

import type { ClustorError } from '../../base/errors.js'
import type { ReplicaId } from '../../base/ids.js'
import { largeBytesMin, writeNeedsVoter, writeRefused } from '../../database/page-log/admission.js'
import type { VoterSpace } from '../../database/page-log/admission.js'
import type { WriteSize } from '../../native/pages.js'
import type { Replica } from '../../replica/replica.js'
import type { PartitionStatus } from '../../replica/status/partition-status.js'
import type { PeerStatus } from '../../transport/peer/transport.js'
import { readInteger } from '../../transport/wire/control-codec.js'
import type { Authority } from '../control/authority.js'
import type { PeerNetwork } from '../members/peer-network.js'
import type { DiskBudget } from './disk-budget.js'
import { PeerRoom } from './peer-room.js'
import { creditShare, describeBytes } from './write-need.js'
import type { ClaimResult, ClaimSize } from './write-need.js'

export interface SurveyPorts extends Pick<PeerNetwork, 'callReplica'> {
  readonly authority: Pick<Authority, 'mayUse'>
  readonly peers: () => readonly PeerStatus[]
}

type Answer = ClaimResult | { readonly kind: 'disconnected' }

const creditMs = 2_000
const spareTimeoutMs = 1_000
/** A voter may first need a checkpoint and a snapshot. */
const claimTimeoutMs = 10_000
/** A write waits this long for a disconnected voter whose answer decides. Other writes wait behind it. */
const reconnectMs = 10_000
const reconnectPollMs = 100
/** Less space than this is not worth running a write again. */
const gainBytesMin = 1024 * 1024
const noSize: WriteSize = { pageBytes: 0, logBytes: 0, unstoredBytes: 0, addedBytes: 0 }

/** A write is refused only on evidence: a connected voter that does not answer, or cannot be asked yet, counts as having room. */
export class SpaceSurvey implements VoterSpace {
  readonly #replica: Replica
  readonly #budget: DiskBudget
  readonly #ports: SurveyPorts
  readonly #peers: PeerRoom
  #credit = { bytes: 0, untilMs: 0 }

  constructor(replica: Replica, budget: DiskBudget, ports: SurveyPorts) {
    this.#replica = replica
    this.#budget = budget
    this.#ports = ports
    this.#peers = new PeerRoom(replica, ports)
  }

  takesSmallWrite(pageBytes: number): boolean {
    const hasOwnRoom = this.#budget.takesSmallWrite(this.#replica.name, pageBytes)
    return this.#peers.takesSmallWrite(pageBytes, { hasOwnRoom })
  }

  isAmple(pageBytes: number): boolean | Promise<boolean> {
    const ownBytes = this.#budget.spareBytes
    // Another program may have taken space since the last survey.
    this.#credit.bytes = Math.min(this.#credit.bytes, creditShare * ownBytes)
    if (this.#spend(pageBytes)) return true
    const { voters, replica: self } = this.#replica.status()
    const renew = (spareBytes: number): boolean => {
      this.#credit = { bytes: creditShare * spareBytes, untilMs: performance.now() + creditMs }
      return this.#spend(pageBytes)
    }
    if (voters.every((id) => id === self) || !this.#mayAsk) return renew(ownBytes)
    const answers = voters.map(async (id) => (id === self ? ownBytes : this.#spareBytesOf(id)))
    // The first majority decides, because a claim costs less than the wait for a voter that may never answer.
    return firstMajority(answers, (bytes) => bytes !== null).then(
      (first) => first !== null && renew(Math.min(ownBytes, ...first.map((bytes) => bytes ?? 0))),
    )
  }

  async claim(size: ClaimSize): Promise<ClustorError | null> {
    const endMs = performance.now() + reconnectMs
    for (;;) {
      const status = this.#replica.status()
      const answers = this.#claimAll(status, size)
      if ((await firstMajority(answers, acceptsWrite)) !== null) {
        // The leader cannot log the write before its own budget has made room.
        await answers[status.voters.indexOf(status.replica)]
        return null
      }
      const results = await Promise.all(answers)
      if (results.every(mayHaveRoom)) return null
      this.#release(status)
      const shortage = this.#describe(status, results)
      if (!mayMajorityHaveRoom(results)) return writeRefused(size, shortage)
      const absent = status.voters.filter((_, at) => results[at]?.kind === 'disconnected')
      if (!(await this.#awaitAny(absent, status.term, endMs))) return writeNeedsVoter(shortage)
    }
  }

  async findMore(): ReturnType<VoterSpace['findMore']> {
    const { freeBytes } = this.#budget
    // The disk was full before, so the write may be small.
    if (freeBytes < gainBytesMin) return 'elsewhere'
    const status = this.#replica.status()
    const pageBytes = Math.ceil(freeBytes + Math.max(gainBytesMin, freeBytes / 8))
    const size = { pageBytes, logBytes: 0, unstoredBytes: pageBytes, addedBytes: pageBytes }
    const results = await Promise.all(this.#claimAll(status, size))
    this.#release(status)
    const own = results[status.voters.indexOf(status.replica)]
    if (own !== undefined && acceptsWrite(own)) return 'here'
    return results.some(acceptsWrite) || mayMajorityHaveRoom(results) ? 'elsewhere' : 'nowhere'
  }

  get #mayAsk(): boolean {
    return this.#ports.authority.mayUse('disk-budget')
  }

  #spend(bytes: number): boolean {
    const credit = this.#credit
    if (bytes > credit.bytes || performance.now() > credit.untilMs) return false
    credit.bytes -= bytes
    return true
  }

  /** Null without an answer. */
  #spareBytesOf(id: ReplicaId): Promise<number | null> {
    return this.#ports
      .callReplica(id, { call: 'spare-space' }, spareTimeoutMs)
      .then((reply) => readInteger(reply, 'spareBytes'))
      .catch(() => null)
  }

  /** @returns an answer for each voter, in their order. */
  #claimAll(status: PartitionStatus, size: ClaimSize): Promise<Answer>[] {
    const { partition, voters, replica: self, lastIndex: index } = status
    const { pageBytes, logBytes, addedBytes, isDeletion = false } = size
    const usesReserve = this.#ports.authority.mayUse('disk-reserve')
    const isSmall = pageBytes > 0 && pageBytes < largeBytesMin
    const mayAsk = this.#mayAsk && (usesReserve || !isSmall)
    const request = {
      call: 'claim-space',
      partition,
      index,
      pageBytes,
      logBytes,
      ...(usesReserve && { addedBytes }),
      ...(usesReserve && isDeletion && { isDeletion }),
    }
    return voters.map(async (id): Promise<Answer> => {
      if (id === self) return this.#budget.claim(partition, index, size)
      if (!mayAsk) return { kind: 'unknown' }
      if (!this.#isConnected(id)) return { kind: 'disconnected' }
      return this.#ports
        .callReplica(id, request, claimTimeoutMs)
        .then((reply) => claimResultOf(readInteger(reply, 'missingBytes')))
        .catch(() => ({ kind: this.#isConnected(id) ? 'unknown' : 'disconnected' }))
    })
  }

  /** Ignores errors, because a voter's claim expires by itself. */
  #release(status: PartitionStatus): void {
    Promise.all(this.#claimAll(status, noSize)).catch(() => undefined)
  }

  /** @returns whether one of these voters has connected within the term and the time. */
  async #awaitAny(voters: readonly ReplicaId[], term: number, endMs: number): Promise<boolean> {
    while (performance.now() < endMs) {
      await pause(reconnectPollMs, null, { ref: false })
      if (this.#replica.isStopped || this.#replica.status().term !== term) return false
      if (voters.some((id) => this.#isConnected(id))) return true
    }
    return false
  }

  #describe(status: PartitionStatus, results: readonly Answer[]): string {
    const shortages = status.voters.flatMap((id, at) => {
      const [node, result] = [this.#nameOf(id, status), results[at]]
      if (result?.kind === 'disconnected') return `${node} is not connected`
      if (result?.kind !== 'short') return []
      return `${node} needs ${describeBytes(result.missingBytes)} more`
    })
    return shortages.join(', and ')
  }

  #isConnected(id: ReplicaId): boolean {
    return this.#ports.peers().some(({ replica, state }) => replica === id && state === 'connected')
  }

  #nameOf(id: ReplicaId, { replica: self }: PartitionStatus): string {
    if (id === self) return this.#budget.nodeId
    return this.#ports.peers().find(({ replica }) => replica === id)?.node ?? `replica ${id}`
  }
}

const claimResultOf = (missingBytes: number): ClaimResult =>
  missingBytes === 0 ? { kind: 'room' } : { kind: 'short', missingBytes }

const acceptsWrite = ({ kind }: Answer): boolean => kind === 'room' || kind === 'unknown'

const mayHaveRoom = ({ kind }: Answer): boolean => kind !== 'short'

const mayMajorityHaveRoom = (results: readonly Answer[]): boolean =>
  results.filter(mayHaveRoom).length > results.length / 2

/** Resolves to the accepted answers as soon as they are a majority, or to null when all have come without one. */
function firstMajority<Value>(
  answers: readonly Promise<Value>[],
  isAccepted: (answer: Value) => boolean,
): Promise<Value[] | null> {
  return new Promise((resolve, reject) => {
    const accepted: Value[] = []
    const count = (answer: Value): void => {
      if (isAccepted(answer) && accepted.push(answer) > answers.length / 2) resolve([...accepted])
    }
    Promise.all(answers.map((answer) => answer.then(count))).then(() => resolve(null), reject)
  })
}
