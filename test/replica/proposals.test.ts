import test from 'ava'

import { ClustorError } from '../../src/base/errors.js'
import { asIndex, asTerm } from '../../src/base/ids.js'
import { entryKinds } from '../../src/raft/entry-range.js'
import type { EntryKind } from '../../src/raft/entry-range.js'
import { noObserver } from '../../src/replica/proposals/proposal-times.js'
import { ProposalQueue } from '../../src/replica/proposals/proposals.js'
import type { ProposalCall, ProposalLimits } from '../../src/replica/proposals/proposals.js'

/** A queue whose proposals tell in `events` what became of them. */
class Bench {
  readonly events: string[] = []
  readonly queue: ProposalQueue

  constructor(limits: Partial<ProposalLimits> = {}) {
    const bounds = { countMax: 100, bytesMax: 10_000, batchBytesMax: 1_000, batchCountMax: 10 }
    this.queue = new ProposalQueue({ ...bounds, ...limits }, noObserver)
  }

  add(name: string, options: AddOptions = {}): void {
    const { kind = entryKinds.normal, deadlineMs = Infinity, bytes = 67, signal } = options
    const { count = 1 } = options
    const label = (position: number): string => (count === 1 ? name : `${name}${position}`)
    const call: ProposalCall = {
      kind,
      queuedMs: 0,
      deadlineMs,
      signal,
      waiter: {
        resolve: ({ index, term, result }, position) =>
          this.events.push(`${label(position)} ${index}/${term} ${String(result)}`),
        reject: ({ code, outcome }, position) =>
          this.events.push(`${label(position)} ${code} ${outcome}`),
      },
    }
    for (let position = 0; position < count; position++) {
      const offset = this.queue.reserve(bytes)
      this.queue.slab.bytes.fill(position, offset, offset + bytes)
      this.queue.addReserved(call, position, bytes)
    }
  }

  /** Adds proposals and makes them entries of a term. */
  accept(term: number, firstIndex: number, ...names: readonly string[]): void {
    for (const name of names) this.add(name)
    this.queue.takeBatch()
    this.queue.accepted(asTerm(term), asIndex(firstIndex), 1_000)
  }

  apply(index: number, term: number, count = 1): void {
    const run = { index: asIndex(index), term: asTerm(term), count, position: 0 }
    this.queue.settleRun(run, { at: () => 'ok' })
  }
}

interface AddOptions {
  readonly kind?: EntryKind
  readonly deadlineMs?: number
  readonly bytes?: number
  /** Of proposals in one call. */
  readonly count?: number
  readonly signal?: AbortSignal
}

test('applied entries answer their proposers', (t) => {
  const bench = new Bench()
  bench.accept(3, 7, 'a', 'b')

  bench.apply(7, 3)
  bench.apply(8, 3)

  t.deepEqual(bench.events, ['a 7/3 ok', 'b 8/3 ok'])
  t.false(bench.queue.expectsAnswers)
})

test('a batch is bounded in count and bytes, and holds one kind', (t) => {
  const bench = new Bench({ batchBytesMax: 300, batchCountMax: 4 })
  for (let at = 0; at < 5; at++) bench.add('n')
  bench.add('s', { kind: entryKinds.session })
  const taken: string[] = []

  for (let batch = bench.queue.takeBatch(); batch !== null; batch = bench.queue.takeBatch()) {
    taken.push(`${batch.kind}x${batch.byteLengths.length}`)
    t.deepEqual(
      [...batch.byteLengths],
      Array.from(batch.byteLengths, () => 100),
    )
    bench.queue.dropped(() => new ClustorError('ERR_NOT_LEADER', 'not leader'))
  }

  t.deepEqual(taken, ['0x3', '0x2', '17x1'])
})

test('a proposal larger than a batch travels alone', (t) => {
  const bench = new Bench({ batchBytesMax: 300 })
  bench.add('big', { bytes: 5_000 })
  bench.add('small')

  t.is(bench.queue.takeBatch()?.byteLengths.length, 1)
})

test('a full queue refuses with ERR_BUSY, by count and by bytes', (t) => {
  const byCount = new Bench({ countMax: 2 })
  for (const name of ['a', 'b', 'c']) byCount.add(name)
  const byBytes = new Bench({ bytesMax: 250 })
  for (const name of ['a', 'b', 'c']) byBytes.add(name)

  t.deepEqual(byCount.events, ['c ERR_BUSY not-applied'])
  t.deepEqual(byBytes.events, ['c ERR_BUSY not-applied'])
})

test('answers make room again', (t) => {
  const bench = new Bench({ countMax: 2, bytesMax: 250 })
  bench.accept(1, 1, 'a', 'b')
  bench.apply(1, 1)

  bench.add('c')
  bench.add('d')

  t.deepEqual(bench.events, ['a 1/1 ok', 'd ERR_BUSY not-applied'])
})

test('what is applied at its index decides about a lost proposal', (t) => {
  const bench = new Bench()
  bench.accept(3, 7, 'kept', 'replaced')
  bench.queue.leadershipLost(1_000)

  bench.apply(7, 3)
  bench.apply(8, 4)

  t.deepEqual(bench.events, ['kept 7/3 ok', 'replaced ERR_PROPOSAL_LOST not-applied'])
})

test('a lost proposal of which nothing is heard is unknown', (t) => {
  const bench = new Bench()
  bench.accept(3, 7, 'a')
  bench.queue.leadershipLost(1_000)

  bench.queue.expire(999)
  t.deepEqual(bench.events, [])
  bench.queue.expire(1_000)

  t.deepEqual(bench.events, ['a ERR_PROPOSAL_LOST unknown'])
  t.false(bench.queue.expectsAnswers)
})

test('proposals of two leaderships may claim one index; each gets its own answer', (t) => {
  const bench = new Bench()
  bench.accept(3, 7, 'old')
  bench.accept(5, 7, 'new')

  bench.apply(7, 5)

  t.deepEqual(bench.events, ['old ERR_PROPOSAL_LOST not-applied', 'new 7/5 ok'])
})

test('a deadline that passes says whether the proposal was in the log', (t) => {
  const bench = new Bench()
  bench.add('in flight', { deadlineMs: 50 })
  bench.queue.takeBatch()
  bench.queue.accepted(asTerm(1), asIndex(1), 1_000)
  bench.add('waiting', { deadlineMs: 50 })

  bench.queue.expire(50)
  bench.apply(1, 1)

  t.deepEqual(bench.events, ['waiting ERR_TIMEOUT not-applied', 'in flight ERR_TIMEOUT unknown'])
  t.is(bench.queue.takeBatch(), null)
})

test('an abort is heard once, and not after the answer', (t) => {
  const bench = new Bench()
  const controller = new AbortController()
  bench.add('a', { signal: controller.signal })
  bench.queue.takeBatch()
  bench.queue.accepted(asTerm(1), asIndex(1), 1_000)
  bench.apply(1, 1)
  bench.add('b', { signal: controller.signal })

  controller.abort()
  bench.add('c', { signal: controller.signal })

  t.deepEqual(bench.events, ['a 1/1 ok', 'b ERR_ABORTED not-applied', 'c ERR_ABORTED not-applied'])
})

test('the proposals of one call keep their bytes and order across slabs and batches', (t) => {
  const bench = new Bench({ batchCountMax: 7 })
  bench.add('a', { count: 30 })
  const firstBytes: unknown[] = []

  for (let batch = bench.queue.takeBatch(); batch !== null; batch = bench.queue.takeBatch()) {
    const { bytes, byteLengths } = batch
    t.true(byteLengths.length <= 7)
    firstBytes.push(...Array.from(byteLengths, (_, at) => bytes[100 * at + 29]))
    bench.queue.accepted(asTerm(1), asIndex(firstBytes.length - byteLengths.length + 1), 1_000)
  }
  bench.apply(1, 1, 30)

  t.deepEqual(firstBytes, [...Array(30).keys()])
  t.deepEqual(
    bench.events,
    firstBytes.map((_, at) => `a${at} ${at + 1}/1 ok`),
  )
  t.deepEqual(bench.queue.backlog, { entries: 0, bytes: 0 })
})

test('each proposal of a run gets its own fate when the leadership ends in the middle of it', (t) => {
  const bench = new Bench()
  bench.add('a', { count: 5 })
  bench.accept(3, 7)
  bench.apply(7, 3, 2)
  bench.queue.leadershipLost(1_000)

  bench.apply(9, 3)
  bench.apply(10, 4)
  bench.queue.expire(1_000)

  t.deepEqual(bench.events, [
    'a0 7/3 ok',
    'a1 8/3 ok',
    'a2 9/3 ok',
    'a3 ERR_PROPOSAL_LOST not-applied',
    'a4 ERR_PROPOSAL_LOST unknown',
  ])
  t.deepEqual(bench.queue.backlog, { entries: 0, bytes: 0 })
  t.false(bench.queue.expectsAnswers)
})

test('a run that timed out keeps its indexes, and the next one gets its own answers', (t) => {
  const bench = new Bench()
  bench.add('a', { count: 2, deadlineMs: 50 })
  bench.accept(1, 1, 'b')
  bench.queue.expire(50)

  bench.apply(1, 1, 3)

  t.deepEqual(bench.events, ['a0 ERR_TIMEOUT unknown', 'a1 ERR_TIMEOUT unknown', 'b 3/1 ok'])
  t.deepEqual(bench.queue.backlog, { entries: 0, bytes: 0 })
})
