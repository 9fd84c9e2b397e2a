import { setTimeout as pause } from 'node:timers/promises'

import { ClustorError } from '../../base/errors.js'
import type { ReplicaId } from '../../base/ids.js'
import type { NodeConfig } from '../../config/node-config.js'
import { readCount, readList, readRows } from '../../control-plane/known-member.js'
import { asClustorError } from '../../replica/stop-errors.js'
import { withDiskCode } from '../../snapshot/disk-error.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import { differingBuckets } from './anchor-buckets.js'
import { readAnchorRow } from './anchors.js'
import type { AnchorRow, AnchorTable } from './anchors.js'
import type { ClusterMembers } from './cluster-members.js'
import { holdsPartitions } from './node-file.js'
import type { PeerHandlers } from '../common/peer-calls.js'
import type { TaskGroup } from '../common/task-group.js'

/** What the exchange needs from its node. */
export interface AnchorExchangePorts {
  readonly config: NodeConfig
  readonly members: ClusterMembers
  readonly anchorTable: AnchorTable
  readonly call: (address: string, request: ControlMap, timeoutMs?: number) => Promise<ControlMap>
  readonly tasks: TaskGroup
  readonly onProblem: (error: ClustorError) => void
}

/** A copy that is younger is not told from the newest log. */
const tellMs = 10_000
const askAgainMs = 100
const farewellTimeoutMs = 500
/** Of 255 bytes of a name and five numbers each: an answer has at most 60 KiB. */
const pageRows = 150

/** Nodes tell each other how far their logs have come, and a node that starts asks them: so a data directory that was put back to
 *  an earlier state elects nobody (docs/explanation/proofs.md). Whoever is up knows it, also without `_control` and its majority. */
export class AnchorExchange {
  readonly #ports: AnchorExchangePorts
  readonly #table: AnchorTable
  /** What each of the others has heard, by partition. */
  readonly #told = new Map<ReplicaId, ReadonlyMap<string, AnchorRow>>()
  #own = (): readonly AnchorRow[] => []
  #saving: Promise<void> = Promise.resolve()

  constructor(ports: AnchorExchangePorts) {
    this.#ports = ports
    this.#table = ports.anchorTable
  }

  /** @param own gives the anchors of the logs that are open here. */
  start(own: () => readonly AnchorRow[]): void {
    this.#own = own
    this.#ports.tasks.every('exchange anchors', tellMs, () => this.#tell())
  }

  /** Resolves when all members have told what they know, or after anchorWaitMs: what only a dead node knows nobody can tell. */
  async ask(): Promise<void> {
    const { config, members, tasks } = this.#ports
    if (!holdsPartitions(config.dataDir)) return
    const endMs = performance.now() + config.options.anchorWaitMs
    const silent = new Set(members.peers.map(({ address }) => address))
    for (;;) {
      const asked = [...silent].map(async (address) => {
        if (await this.#hear(address)) silent.delete(address)
      })
      await Promise.all(asked)
      if (silent.size === 0 || performance.now() >= endMs) return
      await pause(askAgainMs, undefined, { signal: tasks.signal })
    }
  }

  peerHandlers(): PeerHandlers {
    return {
      anchors: (request) => Promise.resolve(this.#page(request)),
      'note-anchors': async ({ rows }) => {
        this.#table.learn(readList(rows).map(readAnchorRow))
        await this.#save()
        return {}
      },
    }
  }

  /** Tells the others where the logs end, which are closed by now. */
  async close(): Promise<void> {
    await this.#tell(farewellTimeoutMs)
    await this.#saving
  }

  get #isIncremental(): boolean {
    return this.#ports.members.belonging?.gates.includes('incremental-metadata') === true
  }

  /** The first request may bring the caller's digests. Later ones repeat the buckets that those have shown to differ. */
  #page({ after, digests, buckets: repeated }: ControlMap): ControlMap {
    if (typeof digests !== 'string' && repeated === undefined)
      return this.#table.page(String(after), pageRows)
    const buckets =
      typeof digests === 'string'
        ? differingBuckets(this.#table.digests, digests)
        : readRows(repeated, (bucket) => readCount(bucket, 'buckets'))
    return { ...this.#table.page(String(after), pageRows, new Set(buckets)), buckets }
  }

  /** @returns whether the node has told all that it knows and this one may not. */
  async #hear(address: string): Promise<boolean> {
    try {
      let scope: ControlMap = this.#isIncremental ? { digests: this.#table.digests } : {}
      for (let after: string | null = ''; after !== null;) {
        const request = { call: 'anchors', after, ...scope }
        const answer: ControlMap = await this.#ports.call(address, request)
        this.#table.learn(readList(answer['rows']).map(readAnchorRow))
        scope = answer['buckets'] === undefined ? {} : { buckets: answer['buckets'] }
        after = typeof answer['next'] === 'string' ? answer['next'] : null
      }
      return true
    } catch (error) {
      // A node of an older version knows nothing; it has answered.
      return !(error instanceof ClustorError && error.retryable)
    }
  }

  async #tell(timeoutMs?: number): Promise<void> {
    const { config, members, call } = this.#ports
    // Entries that were answered before their sync may be missing after a crash of the honest log.
    const rows = config.options.answerBeforeSync ? [] : this.#own().filter(({ index }) => index > 0)
    if (members.peers.length === 0) return
    this.#table.learn(rows)
    const byPartition = new Map(rows.map((row) => [row.partition, row]))
    const told = members.peers.map(async ({ replica, address }) => {
      const known = this.#told.get(replica)
      const news = rows.filter((row) => !isSame(row, known?.get(row.partition)))
      for (let at = 0; at < news.length; at += pageRows) {
        const request = { call: 'note-anchors', rows: news.slice(at, at + pageRows) }
        await call(address, request, timeoutMs)
      }
      this.#told.set(replica, byPartition)
    })
    // Whoever did not hear it hears it the next time.
    await Promise.allSettled([...told, this.#save()])
  }

  #save(): Promise<void> {
    const { members, onProblem } = this.#ports
    const save = (): Promise<void> => {
      const replicas = new Set(members.replicaIds)
      return this.#table.save(
        ({ replica, partition }) => replicas.has(replica) && members.mayExist(partition),
        this.#isIncremental,
      )
    }
    this.#saving = this.#saving
      .then(save)
      .catch((error: unknown) => onProblem(asClustorError(withDiskCode(error))))
    return this.#saving
  }
}

const isSame = (row: AnchorRow, other: AnchorRow | undefined): boolean =>
  row.index === other?.index && row.epoch === other.epoch && row.incarnation === other.incarnation
