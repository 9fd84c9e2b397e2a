import test from 'ava'

import { asIndex } from '../../src/base/ids.js'
import type { CoreStatus } from '../../src/raft/core-status.js'
import { cluster } from '../raft/support/cluster.js'
import { idle, replacementOf, syncStallMs } from './support-replacement.js'

/** A leader of three whose own writes never complete. */
function hangLeader() {
  const three = cluster(3).elect(1).tick(5)
  const leader = three.replica(1)
  const { core } = leader
  leader.settle = () => leader.takeReadies()
  const executor = { durableIndex: core.lastIndex }
  const sender = { waitsForDisk: false, cannotRead: false }
  const watch = replacementOf({ core, executor, sender })
  const append = (): void => {
    leader.propose(40)
    three.settle()
  }
  return { watch, append, handsOver: () => core.status().transferee !== 0 }
}

test('a leader whose disk hangs hands over, although the others commit its writes', (t) => {
  const { watch, append, handsOver } = hangLeader()

  for (const nowMs of [0, syncStallMs - 1, syncStallMs]) {
    t.false(handsOver())
    append()
    watch.check(nowMs, idle)
  }

  t.true(handsOver())
})

test('it stays while a large write advances, and hands over once that is stuck', (t) => {
  const { watch, append, handsOver } = hangLeader()

  for (let part = 0; part <= 5; part++) {
    append()
    watch.check(part * syncStallMs, { ...idle, isAppending: true })
  }
  t.false(handsOver())
  watch.check(6 * syncStallMs, { ...idle, isAppending: true })

  t.true(handsOver())
})

for (const commits of [false, true]) {
  test(`a leader whose reads fail ${commits ? 'stays while its writes commit' : 'steps down once nothing commits'}`, (t) => {
    const three = cluster(3).elect(1).tick(5)
    const leader = three.replica(1)
    const { core } = leader
    const executor = { durableIndex: Infinity }
    const sender = { waitsForDisk: false, cannotRead: true }
    const watch = replacementOf({ core, executor, sender })

    for (const nowMs of [0, 1, syncStallMs, syncStallMs + 1]) {
      t.is(core.status().role, 'leader')
      if (commits) three.settle()
      leader.propose(40)
      watch.check(nowMs, idle)
    }

    t.is(core.status().role, commits ? 'leader' : 'follower')
  })
}

/** Whether a leader of three that stores nothing stays while replica 3 waits for its snapshot. */
function staysWith(
  change: (status: CoreStatus) => Partial<CoreStatus>,
  { isDiskFull = false } = {},
): boolean {
  const leader = cluster(3).elect(1).tick(5).replica(1)
  const { core } = leader
  const status = core.status()
  const progress = status.progress.map((peer) => ({
    ...peer,
    recentActive: true,
    state: peer.id === 3 ? ('snapshot' as const) : peer.state,
  }))
  core.status = () => ({ ...status, progress, ...change(status) })
  const executor = {
    durableIndex: core.lastIndex,
    lastingRefusal: isDiskFull ? { code: 'ERR_DISK_FULL' } : null,
  }
  const sender = { waitsForDisk: false, cannotRead: false }
  const watch = replacementOf({ core, executor, sender })
  leader.propose(40)
  for (const nowMs of [0, 1, syncStallMs + 1]) watch.check(nowMs, idle)
  return core.leadingTerm !== null
}

test('a leader whose follower waits for its snapshot steps down on a hung disk', (t) => {
  t.false(staysWith(() => ({})))
})

test('it stays on a full disk', (t) => {
  t.true(staysWith(() => ({}), { isDiskFull: true }))
})

test('it stays if a joint configuration can elect nobody without it', (t) => {
  t.true(
    staysWith(({ voters }) => ({ voters: { ...voters, outgoing: voters.incoming.slice(0, 2) } })),
  )
})

test('it finishes a handover that has begun', (t) => {
  t.true(
    staysWith(({ commitIndex, voters }) => ({
      commitIndex: asIndex(commitIndex + 1),
      transferee: voters.incoming[1]!,
    })),
  )
})
