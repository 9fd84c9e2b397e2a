import test from 'ava'
import { asIndex, asReplica, asTerm } from '../../src/base/ids.js'
import type { AppendEntriesResponse } from '../../src/raft/messages.js'
import {
  ProposalTimes,
  noObserver,
  withDiskTime,
} from '../../src/replica/proposals/proposal-times.js'
import type { TimedBatch } from '../../src/replica/proposals/proposal-times.js'

class Bench {
  nowMs = 0
  readonly batches: TimedBatch[] = []
  readonly copies: object[] = []
  readonly times = new ProposalTimes(
    {
      ...noObserver,
      applied: (batch) => this.batches.push(batch),
      copied: (by, times) => this.copies.push({ by, ...times }),
    },
    { nowMs: () => this.nowMs },
  )

  at(nowMs: number): ProposalTimes {
    this.nowMs = nowMs
    return this.times
  }
}

function answerOf(from: number, diskMs: number): AppendEntriesResponse {
  const answer: AppendEntriesResponse = {
    kind: 'append-entries-response',
    from: asReplica(from),
    to: asReplica(1),
    term: asTerm(1),
    index: asIndex(2),
    rejected: false,
    rejectHintIndex: asIndex(0),
    rejectHintTerm: asTerm(0),
  }
  return withDiskTime(answer, diskMs) as AppendEntriesResponse
}

test('the time of a write is told by its stages, with the replica that completed the quorum', (t) => {
  const bench = new Bench()

  bench.at(5).taken(asIndex(2), 2, 1)
  bench.at(9).durable(asIndex(2))
  bench.at(40).heard(answerOf(3, 30.5))
  bench.at(40).committed(asIndex(2))
  bench.at(42).applied(asIndex(2))

  t.deepEqual(bench.batches, [
    {
      lastIndex: asIndex(2),
      count: 2,
      queueMs: 4,
      diskMs: 4,
      quorumMs: 31,
      applyMs: 2,
      quorumBy: asReplica(3),
      quorumDiskMs: 30.5,
    },
  ])
})

test('a leader whose disk is the slowest does not wait for it, and nobody is blamed for its time', (t) => {
  const bench = new Bench()

  bench.at(0).taken(asIndex(2), 1, 0)
  bench.at(3).heard(answerOf(2, 1))
  bench.at(3).committed(asIndex(2))
  bench.at(4).applied(asIndex(2))
  bench.at(500).durable(asIndex(2))

  t.like(bench.batches, { 0: { diskMs: 3, quorumMs: 0, applyMs: 1 }, length: 1 })
})

test('what was under way when a leadership ended is not timed', (t) => {
  const bench = new Bench()

  bench.at(0).taken(asIndex(2), 1, 0)
  bench.times.clear()
  bench.at(9).applied(asIndex(2))

  t.deepEqual(bench.batches, [])
})

test('a follower is timed from the append to its answer, also when the quorum did not wait for it', (t) => {
  const bench = new Bench()
  const earlier = { ...answerOf(3, 1), index: asIndex(1) }
  bench.at(0).heard(earlier)

  bench.at(5).taken(asIndex(2), 1, 5)
  bench.at(6).heard(earlier)
  bench.at(7).committed(asIndex(2))
  bench.at(8).applied(asIndex(2))
  bench.at(45).heard(answerOf(3, 38))
  bench.at(90).heard(answerOf(3, 0))

  t.deepEqual(bench.copies, [{ by: 3, diskMs: 38, heardMs: 40 }])
})
