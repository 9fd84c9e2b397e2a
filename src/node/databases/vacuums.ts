/** Vacuums the replicas of a database whose log carries statements, one at a time. A vacuum changes no row, so it needs no entry. */
import { setTimeout as pause } from 'node:timers/promises'

import { ClustorError, messageOf } from '../../base/errors.js'
import type { ReplicaId } from '../../base/ids.js'
import { hasShrunk } from '../../database/tasks/tasks.js'
import type { Database } from '../../database/runtime/database.js'
import type { TypedMachine } from '../../machine/runtime/typed-machine.js'
import type { Replica } from '../../replica/replica.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import type { PeerNetwork } from '../members/peer-network.js'
import { handOver } from '../common/hand-over.js'

/** What a replica answers. `failure` is absent while it works, and null when it has succeeded. */
interface Outcome extends ControlMap {
  readonly failure?: string | null
}

const pollMs = 100
const callTimeoutMs = 1_000
/** A vacuum that needs the event loop keeps its node from answering. */
const silenceMsMax = 10 * 60_000

export class Vacuums {
  readonly #replica: Replica
  readonly #machine: TypedMachine
  readonly #database: Database
  readonly #callReplica: PeerNetwork['callReplica']
  #own: { readonly id: string; outcome: Outcome } | null = null
  #round: Promise<void> | null = null

  constructor(
    parts: { replica: Replica; machine: TypedMachine; database: Database },
    callReplica: PeerNetwork['callReplica'],
  ) {
    this.#replica = parts.replica
    this.#machine = parts.machine
    this.#database = parts.database
    this.#callReplica = callReplica
  }

  /** Vacuums all replicas, this one last. A request that arrives meanwhile joins. @throws ERR_REJECTED naming those that failed. */
  all(id: string): Promise<void> {
    return (this.#round ??= this.#runRound(id).finally(() => (this.#round = null)))
  }

  /** Begins this replica's vacuum, unless it has had one with this id. */
  own(id: string): Outcome {
    const known = this.#own
    if (known !== null && (known.id === id || known.outcome.failure === undefined))
      return known.outcome
    const own = (this.#own = { id, outcome: {} })
    this.#vacuum().then(
      () => (own.outcome = { failure: null }),
      (error: unknown) => (own.outcome = { failure: messageOf(error) }),
    )
    return own.outcome
  }

  async #runRound(id: string): Promise<void> {
    const { peers, replica: self, partition } = this.#replica.status()
    const isSelf = ({ replica }: { replica: ReplicaId }): number => Number(replica === self)
    const failures: string[] = []
    if (peers.length === 0) throw this.#replica.notLeader()
    for (const { replica, node } of peers.toSorted((a, b) => isSelf(a) - isSelf(b))) {
      const failure = await this.#outcomeAt(replica, id)
      if (failure !== null) failures.push(`${node ?? `replica ${replica}`}: ${failure}`)
    }
    if (failures.length === 0) return
    const message = `some replicas of ${partition} were not vacuumed (${failures.join('; ')}); correct that, and run the command again`
    throw new ClustorError('ERR_REJECTED', message, { fields: { partition } })
  }

  /** A node that is down when its turn comes is passed over, as it may be for any write. */
  async #outcomeAt(replica: ReplicaId, id: string): Promise<string | null> {
    const request = { call: 'vacuum', partition: this.#replica.name, id }
    for (let heardMs: number | null = null; ;) {
      if (this.#replica.isStopped) throw new ClustorError('ERR_CLOSED', 'the partition was closed')
      try {
        const { failure }: Outcome = await this.#callReplica(replica, request, callTimeoutMs)
        if (failure !== undefined) return failure
        heardMs = performance.now()
      } catch (error) {
        const code = error instanceof ClustorError ? error.code : null
        if (heardMs === null && code === 'ERR_UNAVAILABLE') return null
        heardMs ??= performance.now()
        const mayBeBusy = code === 'ERR_TIMEOUT' || code === 'ERR_UNAVAILABLE'
        if (!mayBeBusy || performance.now() - heardMs > silenceMsMax) return messageOf(error)
      }
      await pause(pollMs)
    }
  }

  async #vacuum(): Promise<void> {
    const { longWork } = this.#database
    // A leader that cannot hand over vacuums anyway, and its writes wait.
    if (longWork.isLarge) await handOver(this.#replica, { isPlanned: true }).catch(() => undefined)
    await this.#replica.betweenBatches(() => {
      if (this.#database.logsPages)
        throw new Error('the database switched to page-based replication before this vacuum began')
      return longWork.vacuum()
    })
    if (!hasShrunk(this.#machine.state.disk.size()))
      throw new Error(this.#machine.state.disk.vacuumFailure)
  }
}
