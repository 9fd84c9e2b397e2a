// Mixes writes that nobody awaits with readers and restarts, and compares the log with a list.
// Each entry names the one that it was appended after, so a reader that joins two histories shows a broken link.
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import test from 'ava'
import { integerBetween, SeededRandom } from '../../src/base/random.js'
import {
  ClustorError,
  createKeyFile,
  DurableLog,
  KeyRing,
  type OpenLogOptions,
  type TermEntry,
} from '../../src/log.js'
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
  readonly #random: SeededRandom
  /** Every entry that was ever appended; its position here is the start of its payload. */
  readonly #created: ModelEntry[] = []
  /** The first dropped index of every truncation; 0 for a reset. */
  readonly #truncations: number[] = []
  #entries: ModelEntry[] = []
  #firstIndex = 1
  #hardState = { term: 0, vote: 0, commitIndex: 0 }

  constructor(seed: number) {
    this.#random = new SeededRandom(seed)
  }

  get #nextIndex(): number {
    return this.#firstIndex + this.#entries.length
  }

  /** Opens the log, uses it, and closes it while writes and readers are under way. */
  async runRound(options: OpenLogOptions): Promise<void> {
    const { log } = await DurableLog.open(options)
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
    return this.#oneIn(10) ? this.#appendElsewhere(log) : this.#append(log)
  }

  async #append(log: DurableLog): Promise<void> {
    const firstIndex = this.#nextIndex
    const isPlain = this.#oneIn(3)
    const term = (this.#entries.at(-1)?.term ?? 1) + (isPlain ? 0 : this.#between(0, 1))
    const options = isPlain ? undefined : { expectedIndex: firstIndex, term }
    if (this.#oneIn(2)) {
      const payloads = Array.from({ length: this.#between(1, 6) }, () => this.#add(term, 3_000))
      assert.equal((await log.appendBatch(payloads, options)).firstIndex, firstIndex)
      return
    }
    const payload = this.#add(term, this.#oneIn(3) ? 100_000 : 100)
    const appended = this.#oneIn(8)
      ? log.appendSync(payload, options)
      : log.append(payload, options)
    assert.equal((await appended).index, firstIndex)
  }

  #add(term: number, bytesMax: number): Buffer {
    const payload = Buffer.alloc(this.#between(4, bytesMax), this.#between(0, 255))
    payload.writeUInt32LE(this.#created.length)
    const entry = { index: this.#nextIndex, term, payload, previous: this.#entries.at(-1) }
    this.#created.push(entry)
    this.#entries.push(entry)
    return payload
  }

  async #appendElsewhere(log: DurableLog): Promise<void> {
    const options = { expectedIndex: this.#nextIndex + (this.#oneIn(2) ? 1 : -1), term: 1_000 }
    await assert.rejects(log.append(Buffer.alloc(4), options), { code: 'ERR_INDEX_MISMATCH' })
  }

  async #truncateSuffix(log: DurableLog): Promise<void> {
    const lowest = Math.max(this.#firstIndex + 1, this.#hardState.commitIndex + 1)
    const from = Math.min(this.#nextIndex, Math.max(lowest, this.#nextIndex - this.#between(0, 8)))
    this.#entries.length = from - this.#firstIndex
    this.#truncations.push(from)
    await log.truncateSuffix({ from })
  }

  async #reset(log: DurableLog): Promise<void> {
    this.#firstIndex = this.#between(this.#hardState.commitIndex + 1, this.#nextIndex + 10)
    this.#entries = []
    this.#truncations.push(0)
    await log.reset({ startIndex: this.#firstIndex })
  }

  async #saveHardState(log: DurableLog): Promise<void> {
    const commitIndex = Math.max(this.#hardState.commitIndex, this.#nextIndex - 20)
    this.#hardState = { term: this.#hardState.term + 1, vote: this.#between(0, 3), commitIndex }
    await log.saveHardState(this.#hardState)
  }

  async #truncatePrefix(log: DurableLog): Promise<void> {
    const before = Math.max(this.#firstIndex, this.#nextIndex - this.#between(1, 10))
    await log.truncatePrefix({ before })
    assert.ok(log.firstIndex >= this.#firstIndex && log.firstIndex <= before)
    this.#entries.splice(0, log.firstIndex - this.#firstIndex)
    this.#firstIndex = log.firstIndex
  }

  async #read(log: DurableLog): Promise<void> {
    const earlierTruncationCount = this.#truncations.length
    const follow = this.#oneIn(2)
    const from = this.#between(this.#firstIndex, this.#nextIndex)
    const batchBytesMax = this.#between(1, 5_000)
    let previous: ModelEntry | undefined
    let nextIndex = from
    try {
      for await (const batch of log.readBatches({ from, follow, batchBytesMax })) {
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
    assert.deepEqual(found, { index: entry.index, term: entry.term, payload: entry.payload })
    return entry
  }

  #compareEnd(log: DurableLog): void {
    assert.equal(log.firstIndex, this.#firstIndex)
    assert.equal(log.nextIndex, this.#nextIndex)
    assert.deepEqual(log.hardState, this.#hardState)
    for (const { index, term } of this.#entries) assert.equal(log.termAt(index), term)
  }

  async #compareEntries(log: DurableLog): Promise<void> {
    this.#compareEnd(log)
    const found = (await collect(log.readBatches())).flat()
    assert.equal(found.length, this.#entries.length)
    assert.ok(found.every((entry, at) => this.#identify(entry) === this.#entries[at]))
    await log.scrub()
  }

  #between(min: number, max: number): number {
    return integerBetween(this.#random, min, max)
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
    const model = new Model(seed)

    for (let round = 0; round < roundsPerSeed; round++) {
      await model.runRound({
        directory,
        keys: seed % 2 === 0 ? KeyRing.fromFile(keyFile) : undefined,
        ledger: (['ordered', 'overlapped', 'inline'] as const)[seed % 3],
        durability: round % 2 === 0 ? 'group' : 'strict',
        segmentBytes: 128 * 1024,
        ledgerBytesMax: 64 * 1024,
      })
    }

    t.true(model.readEntryCount > 0)
  })
}
