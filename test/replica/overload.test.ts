import test from 'ava'

import type { ClustorError } from '../../src/base/errors.js'
import { answered, readTextsAt, readsEnded } from './attempts.js'
import { SimulatedCluster, attemptOf } from '../cluster/simulated-cluster.js'
import type { Attempt } from '../cluster/simulated-cluster.js'

const options = { proposalQueueMax: 100, uncommittedBytesMax: 64 * 1024, admissionMs: 0 }

const pendingOf = (cluster: SimulatedCluster, id: number): number => {
  const { waitingProposals, inFlightProposals } = cluster.status(id).pending
  return waitingProposals + inFlightProposals
}

test('R15: a leader that applies more slowly than it commits sheds load, and forgets nothing that it took', async (t) => {
  const cluster = new SimulatedCluster(1, 3, {}, { options })
  await cluster.elect(1)
  const { machine } = cluster.node(1)
  machine.hold()
  const attempts: Attempt[] = []
  let pendingMax = 0
  for (let step = 0; step < 200; step++) {
    for (let at = 0; at < 5; at++) attempts.push(cluster.propose(1, `${step}.${at}`))
    await cluster.step()
    pendingMax = Math.max(pendingMax, pendingOf(cluster, 1))
  }
  const shed = attempts.filter(({ error }) => error !== undefined)
  t.is(pendingMax, 100)
  t.is(shed.length, 900)
  for (const { error } of shed) {
    t.like(error, { code: 'ERR_BUSY', retryable: true, outcome: 'not-applied' })
  }

  machine.release()
  await answered(cluster, ...attempts)
  await answered(cluster, cluster.propose(1, 'after it'))

  t.is(attempts.filter(({ result }) => result !== undefined).length, 100)
  t.is(machine.texts.length, 101)
  t.is(new Set(machine.texts).size, 101)
  await cluster.closeAll()
})

test('R15: proposals that were given up still count until they are applied: impatience lets nothing pile up', async (t) => {
  const cluster = new SimulatedCluster(2, 3, {}, { options: { ...options, requestTimeoutMs: 100 } })
  await cluster.elect(1)
  cluster.node(1).machine.hold()
  let unknownCount = 0
  for (let step = 0; step < 300; step++) {
    for (let at = 0; at < 5; at++) {
      cluster
        .replica(1)
        .propose(Buffer.alloc(100))
        .catch((error: unknown) => {
          unknownCount += (error as ClustorError).outcome === 'unknown' ? 1 : 0
        })
    }
    await cluster.step()
    t.true(pendingOf(cluster, 1) <= 100)
  }

  // Only what was in the log can have been given up with an unknown outcome.
  t.is(unknownCount, 100)
  t.true(cluster.status(1).lastIndex <= 101)
  await cluster.closeAll()
})

test('R15: a follower that applies slowly acknowledges nevertheless, and catches up', async (t) => {
  const cluster = new SimulatedCluster(3, 3, {}, { options })
  await cluster.elect(1)
  await cluster.until('settled', () => cluster.isSettled())
  const { machine } = cluster.node(2)
  machine.hold()
  cluster.kill(3)

  const attempts = Array.from({ length: 50 }, (_, at) => cluster.propose(1, `${at}`))
  await answered(cluster, ...attempts)
  const index = attempts.at(-1)?.result?.index
  t.true(cluster.status(2).appliedIndex < (index ?? 0))
  machine.release()
  const read = readTextsAt(cluster, 2, cluster.status(1).lastIndex)
  await readsEnded(cluster, read)

  t.is(read.seen?.length, 50)
  await cluster.closeAll()
})

test('R15: a leader with more to do than it can refuses what would be late, and says when to come back', async (t) => {
  const cluster = new SimulatedCluster(
    4,
    3,
    { flushPercent: 50 },
    { options: { admissionMs: 100 } },
  )
  await cluster.elect(1)
  const opened = attemptOf(cluster.replica(1).openSession())
  await cluster.until('a session', () => opened.result !== undefined)
  const waited: number[] = []
  const refusals: ClustorError[] = []
  for (let step = 0; step < 600; step++) {
    for (let at = 0; at < 20; at++) {
      const attempt = cluster.replica(1).propose(Buffer.alloc(8))
      attempt.then(
        () => waited.push(cluster.stepCount - step),
        (error: unknown) => refusals.push(error as ClustorError),
      )
    }
    await cluster.step()
    if (step === 300) cluster.node(1).machine.hold()
    if (step === 302) t.true(cluster.status(1).pending.inFlightProposals > 0)
  }
  const [oldest, next] = ['a', 'b'].map((text) => cluster.propose(1, text, opened.result!.next()))
  cluster.node(1).machine.release()
  await cluster.steps(10)

  // Nothing is refused while the queue comes and goes, and everything while the state machine stands still.
  const [first] = refusals
  t.like(first, { code: 'ERR_BUSY', outcome: 'not-applied' })
  t.like(first?.fields, { creditHint: 'Shed', entryCredits: 0 })
  t.true(Number(first?.fields['retryAfterMs']) >= 1)
  t.is(waited.length + refusals.length, 600 * 20)
  t.true(refusals.length > 4_000 && refusals.length <= 300 * 20)
  // A session advances nevertheless, one proposal at a time.
  t.truthy(oldest?.result)
  t.is(next?.error?.code, 'ERR_BUSY')
  await cluster.closeAll()
})

test('R15: what follows a refused proposal of a session is refused, too, until that one comes again', async (t) => {
  const cluster = new SimulatedCluster(5, 3, {}, { options: { ...options, proposalQueueMax: 2 } })
  await cluster.elect(1)
  const opened = attemptOf(cluster.replica(1).openSession())
  await cluster.until('a session', () => opened.result !== undefined)
  const session = opened.result!
  cluster.node(1).machine.hold()
  const stamps = Array.from({ length: 4 }, () => session.next())
  const [a, b, c, d] = stamps.map((stamp, at) => cluster.propose(1, `${at}`, stamp))
  await cluster.steps(2)
  cluster.node(1).machine.release()
  await answered(cluster, a!, b!)

  const late = cluster.propose(1, '3', stamps[3])
  await cluster.step()
  t.is(c?.error, d?.error)
  t.is(late.error?.code, 'ERR_BUSY')

  const again = [2, 3].map((at) => cluster.propose(1, `${at}`, stamps[at]))
  await answered(cluster, ...again)
  t.deepEqual(cluster.node(1).machine.texts, ['0', '1', '2', '3'])
  await cluster.closeAll()
})
