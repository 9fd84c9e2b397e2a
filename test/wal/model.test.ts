// Mixes writes that nobody awaits with readers and restarts, and compares the log with a list.
// Each entry names the one that it was appended after, so a reader that joins two histories shows a broken link.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import test from 'ava'
import { integerBetween, SeededRandom } from '../../src/base/random.js'
import {
  ClustorError,
  createKeyFile,
  DurableLog,
  KeyRing,
  type LogHardState,
  type OpenLogOptions,
  type TermEntry,
  type ValueChanges,
} from '../../src/log.js'
import { storablePayloadBytes } from '../../src/wal/storable-payload.js'
import { collect } from '../support/collect.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const seedCount = 6
const roundsPerSeed = 5
const stepsPerRound = 60

interface ModelEntry extends TermEntry {
  readonly previous: ModelEntry | undefined
}

class Model {
  readEntryCount = 0
  /** Whether the log has stored something that needs a metadata record. */
  hasMetadata = false
  readonly #usesMetadata: boolean
  readonly #random: SeededRandom
  /** Every entry that was ever appended; its position here is the start of its payload. */
  readonly #created: ModelEntry[] = []
  /** The first dropped index of every truncation; 0 for a reset. */
  readonly #truncations: number[] = []
  #entries: ModelEntry[] = []
  #firstIndex = 1
  /** Without metadata, the log remembers it only until it is closed. */
  #termBeforeFirst: number | undefined = 0
  /** The entry before the first, if it was dropped with a prefix. */
  #beforeFirst: ModelEntry | undefined
  /** The default term of an append to an empty log. */
  #emptyTerm = 1
  readonly #values = new Map<string, Uint8Array>()
  #segmentBytes = 0
  #payloadBytesMax = 0
  #isStrict = false
  #hardState = { term: 0, vote: 0, commitIndex: 0 }

  constructor(seed: number, { usesMetadata }: { readonly usesMetadata: boolean }) {
    this.#usesMetadata = usesMetadata
    this.#random = new SeededRandom(seed)
  }

  get #nextIndex(): number {
    return this.#firstIndex + this.#entries.length
  }

  get #previousTerm(): number | undefined {
    return this.hasMetadata || this.#firstIndex === 1 ? this.#termBeforeFirst : undefined
  }

  get #lastTerm(): number {
    return this.#entries.at(-1)?.term ?? this.#emptyTerm
  }

  #drawOptions(): Omit<OpenLogOptions, 'directory'> {
    const form = {
      segmentBytes: this.#pick([64, 128, 512]) * 1024,
      encoding: this.#pick(['binary', 'binary', 'json'] as const),
      merkleLeaves: this.#oneIn(3),
    }
    this.#segmentBytes = form.segmentBytes
    this.#payloadBytesMax = storablePayloadBytes(form)
    this.#isStrict = this.#oneIn(3)
    return {
      ...form,
      durability: this.#isStrict ? 'strict' : 'group',
      ledger: this.#pick(['ordered', 'overlapped', 'inline'] as const),
      groupBytesMax: this.#pick([64, 4096]) * 1024,
      groupEntriesMax: this.#pick([50, 16_384]),
      groupWaitMsMax: this.#pick([0, 0, 1]),
      blockAlignmentBytes: this.#pick([512, 4096]),
      startSmall: this.#oneIn(2),
      ledgerBytesMax: 64 * 1024,
    }
  }

  /** Opens the log, uses it, and closes it while writes and readers are under way. */
  async runRound(options: OpenLogOptions): Promise<void> {
    const { log } = await DurableLog.open({ ...options, ...this.#drawOptions() })
    this.#termBeforeFirst = this.#previousTerm
    const writes: Promise<void>[] = []
    const readers: Promise<void>[] = []
    try {
      await this.#compareEntries(log)
      for (let step = 0; step < stepsPerRound; step++) {
        writes.push(this.#write(log))
        this.#compareEnd(log)
        if (this.#oneIn(3)) readers.push(this.#read(log))
        if (this.#oneIn(3)) await (this.#oneIn(2) ? nextTurn() : writes.at(-1))
        if (!this.#oneIn(25)) continue
        await Promise.all(writes)
        await this.#truncatePrefix(log)
        await this.#compareEntries(log)
      }
    } finally {
      await Promise.all([log.close(), ...writes, ...readers])
    }
  }

  #write(log: DurableLog): Promise<void> {
    if (this.#oneIn(20)) return this.#reset(log)
    if (this.#oneIn(6)) return this.#truncateSuffix(log)
    if (this.#oneIn(10)) return this.#saveHardState(log)
    if (this.#oneIn(5)) return this.#writeAtomically(log)
    if (this.#oneIn(25)) return this.#appendBurst(log)
    if (this.#usesMetadata && this.#oneIn(15)) return this.#truncateExactly(log)
    return this.#oneIn(10) ? this.#appendElsewhere(log) : this.#append(log)
  }

  async #append(log: DurableLog): Promise<void> {
    const firstIndex = this.#nextIndex
    const isPlain = this.#oneIn(3)
    const term = this.#lastTerm + (isPlain ? 0 : this.#between(0, 1))
    const type = isPlain ? 0 : this.#drawType()
    const options = isPlain ? undefined : { expectedIndex: firstIndex, term, type }
    if (this.#oneIn(2)) {
      const payloads = Array.from(
        { length: this.#between(1, 6) },
        () => this.#add(term, 3_000, type).payload,
      )
      assert.equal((await log.appendBatch(payloads, options)).firstIndex, firstIndex)
      return
    }
    const largeBytes = Math.min(100_000, this.#payloadBytesMax - 200)
    const { payload } = this.#add(term, this.#oneIn(3) ? largeBytes : 100, type)
    const appended = this.#oneIn(8)
      ? log.appendSync(payload, options)
      : log.append(payload, options)
    assert.equal((await appended).index, firstIndex)
  }

  /** Appends more than a segment in one turn, and among it a payload that no segment holds. */
  async #appendBurst(log: DurableLog): Promise<void> {
    const appends: Promise<unknown>[] = []
    const bytesMax = this.#isStrict ? this.#payloadBytesMax : this.#segmentBytes / 128
    for (let bytes = 0; bytes < 1.2 * this.#segmentBytes;) {
      const { index, payload } = this.#add(this.#lastTerm, bytesMax, 0)
      appends.push(log.append(payload).then((appended) => assert.equal(appended.index, index)))
      if (bytes === 0) {
        const tooLarge = log.append(Buffer.alloc(this.#payloadBytesMax + 4_200))
        appends.push(assert.rejects(tooLarge, { code: 'ERR_TOO_LARGE' }))
      }
      bytes += payload.length
    }
    await Promise.all(appends)
  }

  async #writeAtomically(log: DurableLog): Promise<void> {
    const truncateFrom = this.#oneIn(3) ? this.#dropSuffix() : undefined
    const firstIndex = this.#nextIndex
    const entries = Array.from({ length: this.#between(0, 5) }, () => {
      return this.#add(this.#lastTerm + this.#between(0, 1), 3_000, this.#drawType())
    })
    const hardState = this.#oneIn(2) ? this.#nextHardState() : undefined
    const range = await log.write({ truncateFrom, entries, hardState, values: this.#drawValues() })
    assert.deepEqual(range, { firstIndex, lastIndex: firstIndex + entries.length - 1 })
  }

  #drawType(): number {
    if (!this.#usesMetadata || !this.#oneIn(4)) return 0
    this.hasMetadata = true
    return this.#between(1, 255)
  }

  #drawValues(): ValueChanges | undefined {
    if (!this.#usesMetadata || this.#oneIn(2)) return undefined
    this.hasMetadata = true
    const name = this.#pick(['offset', 'members', 'größe'])
    const value = this.#oneIn(4)
      ? null
      : Buffer.alloc(this.#between(0, 5_000), this.#between(0, 255))
    if (value === null) this.#values.delete(name)
    else this.#values.set(name, value)
    return { [name]: value }
  }

  #add(term: number, bytesMax: number, type: number): TermEntry {
    const payload = Buffer.alloc(this.#between(4, bytesMax), this.#between(0, 255))
    payload.writeUInt32LE(this.#created.length)
    const visible = { index: this.#nextIndex, term, payload, ...(type !== 0 && { type }) }
    const entry = { ...visible, previous: this.#entries.at(-1) ?? this.#beforeFirst }
    this.#created.push(entry)
    this.#entries.push(entry)
    return visible
  }

  async #appendElsewhere(log: DurableLog): Promise<void> {
    const options = { expectedIndex: this.#nextIndex + (this.#oneIn(2) ? 1 : -1), term: 1_000 }
    await assert.rejects(log.append(Buffer.alloc(4), options), { code: 'ERR_INDEX_MISMATCH' })
  }

  async #truncateSuffix(log: DurableLog): Promise<void> {
    await log.truncateSuffix({ from: this.#dropSuffix() })
  }

  #dropSuffix(): number {
    // A log that is emptied remembers the term before it only if that was recorded.
    const keptCount = this.#previousTerm === undefined ? 1 : 0
    const lowest = Math.max(this.#firstIndex + keptCount, this.#hardState.commitIndex + 1)
    const from = Math.min(this.#nextIndex, Math.max(lowest, this.#nextIndex - this.#between(0, 8)))
    this.#entries.length = from - this.#firstIndex
    this.#truncations.push(from)
    return from
  }

  async #reset(log: DurableLog): Promise<void> {
    this.#firstIndex = this.#between(this.#hardState.commitIndex + 1, this.#nextIndex + 10)
    this.#entries = []
    this.#beforeFirst = undefined
    this.#truncations.push(0)
    const hasTerm = this.#usesMetadata && this.#firstIndex > 1 && this.#oneIn(2)
    const previousTerm = hasTerm ? this.#between(1, 9) : undefined
    this.hasMetadata ||= hasTerm
    this.#termBeforeFirst = this.#firstIndex === 1 ? 0 : previousTerm
    this.#emptyTerm = previousTerm ?? 1
    await log.reset({ startIndex: this.#firstIndex, previousTerm, values: this.#drawValues() })
  }

  async #saveHardState(log: DurableLog): Promise<void> {
    await log.saveHardState(this.#nextHardState())
  }

  #nextHardState(): LogHardState {
    const commitIndex = Math.max(this.#hardState.commitIndex, this.#nextIndex - 20)
    this.#hardState = { term: this.#hardState.term + 1, vote: this.#between(0, 3), commitIndex }
    return this.#hardState
  }

  async #truncatePrefix(log: DurableLog): Promise<void> {
    const before = Math.max(this.#firstIndex, this.#nextIndex - this.#between(1, 10))
    await log.truncatePrefix({ before })
    assert.ok(log.firstIndex >= this.#firstIndex && log.firstIndex <= before)
    this.#dropPrefix(this.hasMetadata ? before : log.firstIndex)
  }

  async #truncateExactly(log: DurableLog): Promise<void> {
    const before = this.#between(this.#firstIndex, this.#nextIndex)
    this.hasMetadata ||= before > this.#firstIndex || (this.#termBeforeFirst ?? 0) > 0
    this.#dropPrefix(before)
    await log.truncatePrefix({ before, exact: true })
  }

  #dropPrefix(before: number): void {
    const last = this.#entries.splice(0, before - this.#firstIndex).at(-1)
    if (last === undefined) return
    this.#firstIndex = before
    this.#termBeforeFirst = last.term
    this.#emptyTerm = last.term
    this.#beforeFirst = last
  }

  async #read(log: DurableLog): Promise<void> {
    const earlierTruncationCount = this.#truncations.length
    const follow = this.#oneIn(2)
    const queued = this.#oneIn(2)
    const from = this.#between(this.#firstIndex, this.#nextIndex)
    const batchBytesMax = this.#between(1, 20_000)
    let previous: ModelEntry | undefined
    let nextIndex = from
    try {
      for await (const batch of log.readBatches({ from, follow, queued, batchBytesMax })) {
        for (const found of batch) {
          const entry = this.#identify(found)
          assert.equal(entry.index, nextIndex++)
          assert.ok(previous === undefined || entry.previous === previous, 'joined two histories')
          previous = entry
          this.readEntryCount++
        }
      }
    } catch (error) {
      const droppedFrom = Math.min(...this.#truncations.slice(earlierTruncationCount))
      const isJustified: Record<string, boolean> = {
        ERR_CLOSED: true,
        ERR_LOG_TRUNCATED: droppedFrom < nextIndex,
        ERR_INDEX_COMPACTED: droppedFrom === 0 || nextIndex < log.firstIndex,
        ERR_INDEX_OUT_OF_RANGE: !follow && droppedFrom < Infinity,
      }
      if (!(error instanceof ClustorError) || isJustified[error.code] !== true) throw error
    }
  }

  #identify(found: TermEntry): ModelEntry {
    const entry = this.#created[Buffer.from(found.payload).readUInt32LE()]
    assert.ok(entry !== undefined)
    assert.deepEqual({ ...found, previous: null }, { ...entry, previous: null })
    return entry
  }

  #compareEnd(log: DurableLog): void {
    assert.equal(log.firstIndex, this.#firstIndex)
    assert.equal(log.nextIndex, this.#nextIndex)
    assert.deepEqual(log.hardState, this.#hardState)
    assert.equal(log.previousTerm, this.#previousTerm)
    assert.deepEqual(log.values, this.#values)
    for (const { index, term } of this.#entries.slice(-30)) assert.equal(log.termAt(index), term)
    assert.throws(() => log.termAt(this.#firstIndex - 1), { code: 'ERR_INDEX_COMPACTED' })
  }

  async #compareEntries(log: DurableLog): Promise<void> {
    this.#compareEnd(log)
    const found = (await collect(log.readBatches())).flat()
    assert.equal(found.length, this.#entries.length)
    assert.ok(found.every((entry, at) => this.#identify(entry) === this.#entries[at]))
    assert.ok(found.every(({ index, term }) => log.termAt(index) === term))
    await log.scrub()
  }

  #between(min: number, max: number): number {
    return integerBetween(this.#random, min, max)
  }

  #pick<Choice>(choices: readonly Choice[]): Choice {
    return choices[this.#between(0, choices.length - 1)] as Choice
  }

  #oneIn(count: number): boolean {
    return this.#between(1, count) === 1
  }
}

for (let seed = 1; seed <= seedCount; seed++) {
  test.serial(`the log and its readers agree with a model, seed ${seed}`, async (t) => {
    const directory = temporaryDirectory(t)
    const keyFile = join(directory, 'keys.json')
    createKeyFile(keyFile)
    const model = new Model(seed, { usesMetadata: seed % 3 !== 0 })

    for (let round = 0; round < roundsPerSeed; round++) {
      await model.runRound({
        directory,
        keys: seed % 2 === 0 ? KeyRing.fromFile(keyFile) : undefined,
      })
    }

    t.true(model.readEntryCount > 0)
    const identity: unknown = JSON.parse(readFileSync(join(directory, 'identity.json'), 'utf8'))
    t.like(identity, { format: model.hasMetadata ? 2 : 1 })
  })
}
