import type { LogIndex, Node, Partition, PartitionStatus } from 'clustor'
import type { EntryKind, WireEntry } from '../engine/entries.js'
import { futureMs } from '../engine/entry-events.js'
import { isolationGate, runsGate } from '../engine/installed.js'
import { CeptraError } from '../errors.js'
import type { Refused } from './calls.js'
import { pagesOf } from './history.js'
import { Lag } from './lag.js'
import type { EngineMachine } from './machine.js'
import type { PartitionView } from './queries.js'
import { Rate } from './rate.js'

/** What an entry was answered with, and where it stands. */
export interface Answered<Answer> {
  readonly index: number
  readonly answer: Answer
}

/** This node's part in one partition of ceptra: log and engine together. */
export class PartitionService {
  readonly name: string
  /** Asks the engine of this node. */
  readonly ask: EngineMachine['ask']
  /** Of the events that this replica judges. */
  readonly rate = new Rate()
  readonly #partition: Partition
  readonly #machine: EngineMachine
  readonly #gates: Pick<Node, 'usesGate'>
  readonly #apply = new Lag()
  readonly #replication = new Lag()

  constructor(partition: Partition, machine: EngineMachine, gates: Pick<Node, 'usesGate'>) {
    this.#gates = gates
    this.name = partition.name
    this.ask = (what, argument) => machine.ask(what, argument)
    this.#partition = partition
    this.#machine = machine
  }

  get status(): PartitionStatus {
    return this.#partition.status()
  }

  /** Its counts are at most a second old. */
  get view(): PartitionView {
    return this.#machine.view
  }

  get leads(): boolean {
    return this.status.role === 'leader'
  }

  /** For how long committed entries have waited for the engine, and the slowest follower for entries. */
  get lagMs(): { readonly apply: number; readonly replication: number } {
    return { apply: this.#apply.lagMs, replication: this.#replication.lagMs }
  }

  /** How long the engine took for its last batch. */
  get applyMs(): number {
    return this.#machine.applyMs
  }

  /** Puts an entry into the log and resolves with the state's answer.
   *  @throws CeptraError for what the state refuses; ClustorError as `propose` of a partition. */
  async propose<Answer>(kind: EntryKind, body: string): Promise<Answered<Answer>> {
    // A leader whose own clock is behind the log would move punctual events into the past.
    const isClockTrusted = this.view.leaderMs <= Date.now() + futureMs
    const movesTimes = kind === 'events' && isClockTrusted && this.#gates.usesGate(isolationGate)
    const future = this.#gates.usesGate(runsGate) ? 'shift' : 'clamp'
    const payload = this.#machine.stamp(kind, body, movesTimes ? future : undefined)
    const { index, result } = await this.#partition.propose(payload)
    if (isRefused(result)) throw new CeptraError(result.refused, result.message)
    return { index, answer: result as Answer }
  }

  /** Resolves when this node has applied everything that was acknowledged before the call. @throws without a leader. */
  async catchUp(timeoutMs = 10_000): Promise<void> {
    await this.#partition.read(() => null, { anywhere: true, timeoutMs })
  }

  /** The log from one index up to that of an entry which the engine has applied. */
  pages(from: number, last: number): AsyncIterable<WireEntry[]> {
    return pagesOf(
      (start) => this.#partition.subscribe({ from: start }),
      from,
      () => last,
    )
  }

  /** Lets staged versions read the log. @throws as EngineMachine.warmUp. */
  async warmUp(): Promise<void> {
    await this.#machine.warmUp()
    if (!this.#machine.hasReplayed) return
    // A new replica begins with the newest snapshot, and could not read what a version needs from before it.
    if ((this.status.snapshots?.index ?? 0) > 0) await this.#partition.snapshot()
    this.#machine.hasReplayed = false
  }

  /** The hash of the state at an entry that asked for it, as soon as this node has applied it. */
  async digestAt(index: number): Promise<string> {
    await this.#partition.readAt(index as LogIndex, () => null, { timeoutMs: 30_000 })
    const sha256 = await this.ask('digestAt', index)
    if (sha256 !== null) return sha256
    throw new CeptraError('ERR_EVENT_UNKNOWN', `entry ${index} asked for no digest, or long ago`)
  }

  /** Renews the view and the lags. */
  async look(): Promise<void> {
    const { commitIndex, appliedIndex, peers } = this.status
    this.#apply.note(commitIndex, appliedIndex)
    const slowest = Math.min(commitIndex, ...peers.map(({ matchIndex }) => matchIndex))
    this.#replication.note(commitIndex, slowest)
    await this.#machine.look()
  }
}

const isRefused = (result: unknown): result is Refused =>
  typeof (result as Partial<Refused> | null)?.refused === 'string'
