import test from 'ava'

import { HungDisk } from '../../src/replica/loop/hung-disk.js'
import type { ReadyExecutor } from '../../src/replica/loop/ready-executor.js'
import { cluster } from '../raft/support/cluster.js'

const syncStallMs = 1_000
const settings = { syncStallMs, tickMs: 10 }

/** A leader of three whose own writes never complete. */
function hangLeader() {
  const three = cluster(3).elect(1).tick(5)
  const leader = three.replica(1)
  const { core } = leader
  leader.settle = () => leader.takeReadies()
  const executor = { durableIndex: core.lastIndex } as ReadyExecutor
  const sender = { waitsForDisk: false, cannotRead: false }
  const watch = new HungDisk({ core, executor, sender, settings })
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
    watch.look(nowMs, false)
  }

  t.true(handsOver())
})

test('it stays while a large write advances, and hands over once that is stuck', (t) => {
  const { watch, append, handsOver } = hangLeader()

  for (let part = 0; part <= 5; part++) {
    append()
    watch.look(part * syncStallMs, true)
  }
  t.false(handsOver())
  watch.look(6 * syncStallMs, true)

  t.true(handsOver())
})

for (const commits of [false, true]) {
  test(`a leader whose reads fail ${commits ? 'stays while its writes commit' : 'steps down once nothing commits'}`, (t) => {
    const three = cluster(3).elect(1).tick(5)
    const leader = three.replica(1)
    const { core } = leader
    const executor = { durableIndex: Infinity } as ReadyExecutor
    const sender = { waitsForDisk: false, cannotRead: true }
    const watch = new HungDisk({ core, executor, sender, settings })

    for (const nowMs of [0, 1, syncStallMs, syncStallMs + 1]) {
      t.is(core.status().role, 'leader')
      if (commits) three.settle()
      leader.propose(40)
      watch.look(nowMs, false)
    }

    t.is(core.status().role, commits ? 'leader' : 'follower')
  })
}

for (const isDiskFull of [false, true]) {
  test(`a leader whose follower waits for its snapshot ${isDiskFull ? 'stays on a full disk' : 'steps down on a hung disk'}`, (t) => {
    const three = cluster(3).elect(1).tick(5)
    const leader = three.replica(1)
    const { core } = leader
    const status = core.status()
    const progress = status.progress.map((peer) => ({
      ...peer,
      recentActive: true,
      state: peer.id === 3 ? ('snapshot' as const) : peer.state,
    }))
    core.status = () => ({ ...status, progress })
    const executor = { durableIndex: core.lastIndex, isDiskFull } as ReadyExecutor
    const sender = { waitsForDisk: false, cannotRead: false }
    const watch = new HungDisk({ core, executor, sender, settings })

    leader.propose(40)
    for (const nowMs of [0, 1, syncStallMs + 1]) watch.look(nowMs, false)

    t.is(core.leadingTerm !== null, isDiskFull)
  })
}
