/** Asks the other nodes for their clocks and for their replicas of leaderless partitions, when somebody asks why.
 *
 *  On the datagram channel `_checks`, as JSON: the question `{ id, partitions }`, and the answer `{ id, nowMs, damaged, intact, closed }`. */
import path from 'node:path'

import type { ReplicaId } from '../../base/ids.js'
import { readablePaths } from '../../os/pinned-paths.js'
import type { PartitionStatus } from '../../replica/status/partition-status.js'
import type { Facts, IntactCopyFacts } from '../../telemetry/facts.js'
import type { NodeChannel } from '../../transport/peer/datagrams.js'
import type { Finding } from '../replicas/findings.js'
import { clockSkewOf, majorityDamageOf } from './peer-findings.js'
import type { CopyEnd, LeaderlessReplica, PeerState } from './peer-findings.js'
import type { ReportPorts } from './report-exchange.js'

export interface PeerCheckPorts extends Pick<ReportPorts, 'channel' | 'mayUse'> {
  readonly node: string
  readonly dataDir: string
  readonly members: {
    readonly peers: readonly { readonly node: string }[]
    addressOf(replica: ReplicaId): { readonly node: string } | null | undefined
  }
  partition(name: string): { status(): PartitionStatus } | undefined
  /** Undefined unless the replica is being repaired; null if the cause is not known. */
  findingOf(partition: string): Finding | null | undefined
}

type PeerFacts = Pick<Facts, 'clockSkew' | 'intactCopies'>

interface Question {
  readonly id: number
  readonly partitions: readonly string[]
}

interface Answer extends Pick<PeerState, 'damaged' | 'intact' | 'closed'> {
  readonly id: number
  readonly nowMs: number
}

/** A node that takes longer has a trouble that other reasons report. */
const patienceMs = 300
/** An answer about so many partitions fits a datagram. */
const partitionsMax = 200

export class PeerChecks {
  readonly #ports: PeerCheckPorts
  readonly #channel: NodeChannel
  /** By the id of the question. */
  readonly #waiting = new Map<number, (answer: Answer) => void>()
  #nextId = 1
  #running: Promise<PeerFacts> | null = null

  constructor(ports: PeerCheckPorts) {
    this.#ports = ports
    this.#channel = ports.channel('_checks', {
      receive: (from, payload) => {
        const message = JSON.parse(payload.toString()) as Question | Answer
        if ('partitions' in message) this.#send(from, this.#answerTo(message))
        else this.#waiting.get(message.id)?.(message)
      },
    })
  }

  /** Adds what the other nodes know to this node's facts. Callers at the same time share one round of questions. */
  async complete(facts: Facts): Promise<Facts> {
    if (!this.#ports.mayUse('control-backups')) return facts
    this.#running ??= this.#check(facts).finally(() => {
      this.#running = null
    })
    return { ...facts, ...(await this.#running) }
  }

  async #check({ partitions }: Facts): Promise<PeerFacts> {
    const names = partitions.flatMap(({ partition, leader }) => (leader === null ? partition : []))
    const leaderless = ['_control', ...names]
      .slice(0, partitionsMax)
      .flatMap((name) => this.#leaderless(name) ?? [])
    const asked = leaderless.map(({ partition }) => partition)
    const nodes = [...new Set(this.#ports.members.peers.map(({ node }) => node))]
    const answers = await Promise.all(nodes.map((node) => this.#ask(node, asked)))
    const peers = answers.filter((answer) => answer !== null)
    const intactCopies = leaderless.flatMap((own): IntactCopyFacts[] => {
      const { partition, lastIndex } = own
      const damage = majorityDamageOf(own, peers)
      const directory = readablePaths(path.resolve(this.#ports.dataDir, partition))
      return damage === null ? [] : [{ partition, lastIndex, directory, ...damage }]
    })
    return { clockSkew: clockSkewOf(peers), intactCopies }
  }

  #leaderless(name: string): LeaderlessReplica | null {
    const { node, members } = this.#ports
    const status = this.#intact(name)
    if (status?.leader !== null) return null
    const voters = status.configuration.incoming.map((replica) =>
      replica === status.replica
        ? node
        : (members.addressOf(replica)?.node ?? `replica ${replica}`),
    )
    return { ...endOf(status), node, voters }
  }

  #intact(name: string): PartitionStatus | undefined {
    const status = this.#ports.partition(name)?.status()
    return status?.role === 'stopped' || status?.abstains === true ? undefined : status
  }

  #ask(node: string, partitions: readonly string[]): Promise<PeerState | null> {
    const id = this.#nextId++
    const sentMs = performance.now()
    if (!this.#send(node, { id, partitions })) return Promise.resolve(null)
    return new Promise((resolve) => {
      const end = (state: PeerState | null): void => {
        clearTimeout(deadline)
        this.#waiting.delete(id)
        resolve(state)
      }
      const deadline = setTimeout(end, patienceMs, null)
      this.#waiting.set(id, ({ nowMs, damaged, intact, closed }) => {
        const errorMs = (performance.now() - sentMs) / 2
        end({ node, aheadMs: nowMs + errorMs - Date.now(), errorMs, damaged, intact, closed })
      })
    })
  }

  #answerTo({ id, partitions }: Question): Answer {
    const findings = partitions.map((name) => [name, this.#ports.findingOf(name)] as const)
    // A replica that has left its epoch proves that the asking one is outdated, not that it is the best.
    const damaged = findings.flatMap(([name, found]) =>
      found === undefined || found?.log === 'abandoned' ? [] : name,
    )
    const closed = findings.flatMap(([partition, found]) =>
      found?.end === undefined ? [] : { partition, ...found.end },
    )
    const intact = partitions.flatMap((name) => this.#intact(name) ?? []).map(endOf)
    return { id, nowMs: Date.now(), damaged, intact, closed }
  }

  #send(node: string, message: Question | Answer): boolean {
    return this.#channel.send(node, Buffer.from(JSON.stringify(message)))
  }
}

const endOf = ({ partition, commitIndex, lastIndex, lastTerm }: PartitionStatus): CopyEnd => ({
  partition,
  commitIndex,
  lastIndex,
  lastTerm,
})
