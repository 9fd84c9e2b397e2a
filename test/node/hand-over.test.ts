import test from 'ava'

import { ClustorError } from '../../src/base/errors.js'
import { handOver } from '../../src/node/partitions/hand-over.js'
import type { Partition } from '../../src/replica/replica.js'

const voter = (replica: number, more = {}) => ({
  replica,
  learner: false,
  recentActive: true,
  state: 'replicate',
  matchIndex: 5,
  ...more,
})

/** Replica 1 leads until a transfer reaches a peer that is not in `stopped`. */
function leaderOf(peers: () => ReturnType<typeof voter>[], stopped: number[] = []) {
  const asked: number[] = []
  let role = 'leader'
  const partition = {
    status: () => ({ role, replica: 1, peers: [voter(1), ...peers()] }),
    transferLeadership: (to: number) => {
      asked.push(to)
      if (stopped.includes(to)) return Promise.reject(new ClustorError('ERR_TIMEOUT', 'no answer'))
      role = 'follower'
      return Promise.resolve()
    },
  }
  return { asked, partition: partition as unknown as Partition }
}

test('another voter is tried when a transfer fails', async (t) => {
  const { asked, partition } = leaderOf(() => [voter(2), voter(3), voter(4)], [2, 3])

  await handOver([partition], 60_000)

  t.deepEqual(asked, [2, 3, 4])
})

test('a voter whose connection was lost is not the first choice', async (t) => {
  const { asked, partition } = leaderOf(() => [
    voter(2, { state: 'probe' }),
    voter(3, { matchIndex: 4 }),
  ])

  await handOver([partition], 60_000)

  t.deepEqual(asked, [3])
})

test('a new leader waits for the first response of a voter', async (t) => {
  const silent = { recentActive: false, state: 'probe', matchIndex: 0 }
  let peers = [voter(2, silent), voter(3, silent)]
  const { asked, partition } = leaderOf(() => peers)

  const done = handOver([partition], 60_000)
  peers = [voter(2, silent), voter(3)]
  await done

  t.deepEqual(asked, [3])
})

test('a leader without an active voter stops without a transfer', async (t) => {
  const { asked, partition } = leaderOf(() => [
    voter(2, { recentActive: false }),
    voter(3, { learner: true }),
  ])

  await handOver([partition], 600_000)

  t.deepEqual(asked, [])
})
