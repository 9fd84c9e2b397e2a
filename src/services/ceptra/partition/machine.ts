import type { CommittedBatch, StateMachine } from 'clustor'
import { reopenable } from 'clustor'
import type { Entry, EntryKind, WireEntry } from '../engine/entries.js'
import { encodeEntry, entryKinds, futureCodes } from '../engine/entries.js'
import { EngineThread } from './engine-thread.js'
import type { History } from './history.js'
import { copied, pagesOf } from './history.js'
import type { PartitionView, Queries } from './queries.js'

/** Entries before which every staged version must have read the log: the state then depends on the log alone. */
const needsWarmth = new Set<unknown>([entryKinds.activate, entryKinds.digest])
/** Entries that are too frequent for a new view after each. */
const routine = new Set<unknown>([
  entryKinds.events,
  ...Object.values(futureCodes),
  entryKinds.tick,
  entryKinds.delivered,
])

/** The state machine of a partition: the engine works in a thread, this end only hands over bytes. */
export class EngineMachine implements StateMachine {
  readonly kind = 'ceptra'
  readonly [reopenable] = true
  readonly #engine: EngineThread
  readonly #history: History
  readonly #own = new WeakSet<Uint8Array>()
  /** Versions and freezes are as of the last entry, counts as of the last look. */
  view: PartitionView
  /** Whether a staged version has read the log since somebody took this back. */
  hasReplayed = false
  applyMs = 0
  /** The last entry of the batches that are over: so far the log can be read again. */
  #logged = 0
  /** The entries behind it that were sent to the engine. */
  #unlogged: WireEntry[] = []
  #warming: Promise<void> | null = null

  static async open(partition: string, history: History): Promise<EngineMachine> {
    const engine = new EngineThread(partition)
    const view = await engine.call('query', { what: 'status', argument: null })
    return new EngineMachine(engine, history, view as PartitionView)
  }

  private constructor(engine: EngineThread, history: History, view: PartitionView) {
    this.#engine = engine
    this.#history = history
    this.view = view
  }

  /** Makes the bytes of an entry, with the time of this node. */
  stamp(kind: EntryKind, body: string, future?: Entry['future']): Uint8Array {
    const payload = encodeEntry({ kind, leaderMs: Date.now(), body, future })
    this.#own.add(payload)
    return payload
  }

  /** A client of the log could define rules without the role for it, or stop every replica with bytes that are no entry. */
  admit(payload: Uint8Array): void {
    if (!this.#own.has(payload))
      throw new Error('ceptra writes its log itself: send events to POST /append')
  }

  async apply(batch: CommittedBatch): Promise<unknown[]> {
    const answers: unknown[][] = []
    let from = 0
    for (const [position, entry] of batch.entries()) {
      if (!needsWarmth.has(entry.payload[0])) continue
      answers.push(await this.#applyRun(batch.slice(from, position)))
      await this.warmUp()
      from = position
    }
    answers.push(await this.#applyRun(batch.slice(from)))
    this.#logged = batch.at(-1)?.index ?? this.#logged
    this.#unlogged = []
    return answers.flat()
  }

  /** Asks the engine, beside its work. */
  async ask<Name extends keyof Queries>(
    what: Name,
    argument: Parameters<Queries[Name]>[1],
  ): Promise<ReturnType<Queries[Name]>> {
    return (await this.#engine.call('query', { what, argument })) as ReturnType<Queries[Name]>
  }

  async look(): Promise<void> {
    this.view = await this.ask('status', Date.now())
  }

  async *snapshot(): AsyncGenerator<Uint8Array> {
    await this.warmUp()
    yield* await this.#engine.call('save', null)
  }

  /** A replica on which a staged version is still reading the log takes no part: entries would have to wait for it. */
  stateDigest(): AsyncGenerator<Uint8Array> | null {
    return this.view.staged.every(({ live }) => live) ? this.snapshot() : null
  }

  async restore(chunks: AsyncIterable<Uint8Array>): Promise<void> {
    await this.#engine.call('beginRestore', null)
    for await (const chunk of chunks) await this.#engine.call('restore', new Uint8Array(chunk))
    await this.#engine.call('endRestore', null)
    await this.look()
    this.#logged = this.view.appliedIndex
  }

  /** Resolves when every staged version has read all that the engine has applied. Entries are applied meanwhile.
   *  @throws ERR_INDEX_COMPACTED when this replica's log begins later than a version needs. */
  async warmUp(): Promise<void> {
    for (;;) {
      const cold = this.view.staged.find(({ live }) => !live)
      if (cold === undefined) return
      // One reader at a time: whoever else needs it waits for the same one.
      await (this.#warming ??= this.#replay(cold).finally(() => (this.#warming = null)))
    }
  }

  close(): Promise<void> {
    return this.#engine.close()
  }

  async #applyRun(run: CommittedBatch): Promise<unknown[]> {
    if (run.length === 0) return []
    const entries = run.map(copied)
    this.#unlogged = this.#unlogged.concat(entries)
    const startedAtMs = performance.now()
    const answers = await this.#engine.call('apply', entries)
    this.applyMs = Math.round(performance.now() - startedAtMs)
    if (run.some(({ payload }) => !routine.has(payload[0]))) await this.look()
    return answers
  }

  async #replay({ name: bundle, next }: PartitionView['staged'][number]): Promise<void> {
    let from = next
    const pages = from > this.#logged ? [[]] : pagesOf(this.#history, from, () => this.#logged)
    for await (const page of pages) {
      const last = page.at(-1)?.index ?? from - 1
      // The engine takes calls in their order, so with these entries the version is as far as the engine itself.
      const entries = last >= this.#logged ? [...page, ...this.#unlogged] : page
      if (!(await this.#engine.call('replay', { bundle, from, entries }))) break
      from = last + 1
    }
    this.hasReplayed = true
    await this.look()
  }
}
