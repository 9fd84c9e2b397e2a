import { setImmediate as nextTurn } from 'node:timers/promises'
import test from 'ava'

import type { ClustorError } from '../../src/base/errors.js'
import { asIndex } from '../../src/base/ids.js'
import type { Answered } from '../../src/client/request-queue.js'
import { SingleProposals } from '../../src/client/single-proposals.js'
import { resolveGroup } from '../../src/config/resolve.js'
import { ManualTimers } from '../support/manual-timers.js'

/** Two seconds of writes to a node that refuses none, and reads 40 of them in 10 ms. */
async function offer(countIn10Ms: number) {
  const timers = new ManualTimers()
  const unread: ((answered: Answered) => void)[] = []
  const send = (): Promise<Answered> => new Promise((resolve) => unread.push(resolve))
  const proposals = new SingleProposals(
    'p',
    { send },
    { timers, options: resolveGroup(['client'], []) },
  )
  const seen = { waitsMs: [] as number[], refusals: [] as ClustorError[] }
  for (let sentMs = 0; sentMs < 2_000; sentMs += 10) {
    for (let count = 0; count < countIn10Ms; count++) {
      proposals.propose(Buffer.of(1), {}).then(
        () => seen.waitsMs.push(timers.now() - sentMs),
        (error: unknown) => seen.refusals.push(error as ClustorError),
      )
    }
    timers.advance(10)
    for (const answer of unread.splice(0, 40)) answer({ index: asIndex(1), payload: Buffer.of() })
    await nextTurn()
  }
  return seen
}

test('a queue that stands before the leader is cut by the client, with the throttle envelope', async (t) => {
  const { waitsMs, refusals } = await offer(120)

  t.is(waitsMs.length, 8_000)
  t.true(Math.max(...waitsMs.slice(4_000)) <= 130)
  const fields = { reason: 'ClientBacklog', retryAfterMs: 60, entriesPerSecond: 4_000 }
  t.like(refusals.at(-1), { code: 'ERR_BUSY', outcome: 'not-applied', fields })
})

test('a client refuses nothing that the leader keeps up with', async (t) => {
  t.deepEqual((await offer(40)).refusals, [])
})
