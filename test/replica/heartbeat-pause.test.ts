import test from 'ava'

import { cluster } from '../raft/support/cluster.js'
import { idle, replacementOf, syncStallMs } from './support-replacement.js'

/** Whether a leader with a hung disk and unsaved peers pauses, if it reaches all voters and hears these. */
function pauses(voterCount: number, heard: readonly number[], { commits = false } = {}): boolean {
  const voters = cluster(voterCount).elect(1).tick(5)
  const leader = voters.replica(1)
  const { core } = leader
  const status = core.status()
  // The flag of the current interval has just been cleared.
  const progress = status.progress.map((peer) => ({
    ...peer,
    recentActive: false,
    previouslyActive: heard.includes(peer.id),
  }))
  core.status = () => ({ ...status, progress })
  const executor = { durableIndex: status.commitIndex }
  const pause = replacementOf({ core, executor, hasUnsavedPeers: () => true })
  for (const nowMs of [0, 1, syncStallMs + 1]) {
    if (commits) voters.settle()
    leader.propose(40)
    pause.check(nowMs, idle)
  }
  return pause.isSilent
}

test('a leader pauses only if the others need a voter that it does not hear', (t) => {
  t.true(pauses(3, [2]))
  t.true(pauses(5, [2, 3]))
  t.false(pauses(3, [2, 3]))
  t.false(pauses(5, [2, 3, 4]))
  t.false(pauses(2, []))
})

test('it does not pause while its followers commit', (t) => {
  t.false(pauses(3, [2], { commits: true }))
})
