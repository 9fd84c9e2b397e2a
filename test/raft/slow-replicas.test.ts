import test from 'ava'

import type { Message } from '../../src/raft/messages.js'
import { cluster, type Cluster } from './support/cluster.js'

const roleOf = (group: Cluster, id: number): string => group.replica(id).core.status().role

test('ticks that are made up for bring the election nearer', (t) => {
  const three = cluster(3).elect(1).tick(5).isolate(1)
  const { core } = three.replica(2)

  for (let turn = 0; turn < 10; turn++) {
    core.skipTicks(29)
    core.tick(2)
  }

  t.is(roleOf(three, 2), 'pre-candidate')
})

test('they neither shorten the promise to a leader nor lengthen its lease', (t) => {
  const three = cluster(3, { leaseTicks: 7 }).tick(15).elect(1).tick(10)
  const [leader, follower] = [three.replica(1).core, three.replica(2).core]
  t.true(leader.hasLease())

  for (const core of [leader, follower]) {
    core.skipTicks(100)
    core.tick(2)
  }
  for (let turn = 0; turn < 10; turn++) follower.tick(2)
  follower.campaign()

  t.false(leader.hasLease())
  t.is(roleOf(three, 2), 'follower')
})

test('a replica that defers its campaigns lets another one win, but leads if none can', (t) => {
  const three = cluster(3).elect(1).tick(5).isolate(1)
  const two = cluster(2)
  for (const group of [three, two]) group.replica(2).core.deferCampaigns(1_000)

  three.tick(60, 2, 3)
  two.tick(100, 2)

  t.is(roleOf(three, 3), 'leader')
  t.is(roleOf(two, 2), 'leader')
})

/** Ticks one replica until it has the role. @returns how many ticks that took. */
function ticksUntil(group: Cluster, id: number, role: string): number {
  for (let count = 1; count < 10_000; count++) {
    if (roleOf(group.tick(1, id), id) === role) return count
  }
  throw new Error(`replica ${id} does not become ${role}`)
}

const isVote = ({ kind }: Message): boolean => kind === 'request-vote-response'
const isRival = ({ kind, from }: Message): boolean => kind === 'pre-vote' && from !== 1

/** Replica 1 has timed out as a candidate. The votes for it are still under way, and the others do not hear it any more. */
function outwaitVotes(count: number): { group: Cluster; votes: Message[] } {
  const group = cluster(count).block(isVote)
  ticksUntil(group, 1, 'candidate')
  ticksUntil(group.isolate(1), 1, 'pre-candidate')
  return { group, votes: group.sentOf('request-vote-response') }
}

test('a candidate wins its term with votes that arrive after its timeout', (t) => {
  const { group, votes } = outwaitVotes(5)
  const candidate = group.replica(1)

  candidate.step(votes[0] as Message)
  candidate.step(votes[0] as Message)
  t.is(candidate.role, 'pre-candidate')
  candidate.step(votes[1] as Message)

  t.like(candidate.core.status(), { role: 'leader', term: 1 })
})

test('late votes count neither in the next term nor after a restart', (t) => {
  const [next, restarted] = [outwaitVotes(3), outwaitVotes(3)]
  ticksUntil(next.group.block(isVote), 1, 'candidate')
  ticksUntil(next.group.isolate(1), 1, 'pre-candidate')
  restarted.group.replica(1).crash()
  ticksUntil(restarted.group, 1, 'pre-candidate')

  for (const { group, votes } of [next, restarted]) {
    for (const vote of votes) group.replica(1).step(vote)

    t.is(roleOf(group, 1), 'pre-candidate')
  }
})

test('late votes do not elect a replica that has meanwhile learned of its removal', (t) => {
  const five = cluster(5).elect(2)
  const [removed, former] = [five.replica(1), five.replica(2)]
  former.proposeChange('r1')
  const { lastIndex, lastTerm } = former.core.status()
  // All store the change, but nobody is told that it is committed.
  five.block((message) => 'commitIndex' in message && message.commitIndex === lastIndex).settle()
  five.block((message) => message.from === 2 || isVote(message) || isRival(message))
  const sentCount = five.tick(30, 3, 4, 5).sent.length
  ticksUntil(five, 1, 'candidate')
  ticksUntil(five.isolate(1), 1, 'pre-candidate')
  const votes = five.sent.slice(sentCount).filter((each) => isVote(each) && each.from > 2)
  t.is(votes.length, 3)

  const refusal = { from: 2, rejected: true, commitIndex: lastIndex, commitTerm: lastTerm }
  removed.step({ ...votes[0], ...refusal } as Message)
  removed.settle()
  for (const vote of votes) removed.step(vote)

  t.false(removed.core.status().configuration.incoming.includes(removed.id))
  t.is(removed.role, 'follower')
})

test('a fast replica that crashes in each of its terms does not keep slow ones from leading', (t) => {
  const three = cluster(3)
  const fast = three.replica(1)

  for (let turn = 0; turn < 300 && three.leaders.length === 0; turn++) {
    for (let tick = 0; tick < 30; tick++) if (three.tick(1, 1).replica(1).isLeader) fast.crash()
    three.tick(1, 2, 3)
  }

  t.is(three.leaders.length, 1)
  t.false(fast.isLeader)
})

test('a replica with short terms still leads if no other can', (t) => {
  const two = cluster(2).block(isRival)

  for (let count = 0; count < 4; count++) {
    two.replica(1).crash()
    for (let tick = 0; tick < 100 && two.leaders.length === 0; tick++) two.tick(1)

    t.is(roleOf(two, 1), 'leader')
  }
})

test('time without ticks counts for the backoff of an election, but not for the timeout before it', (t) => {
  const three = cluster(3).block((message) => isVote(message) || isRival(message))
  const { core } = three.replica(1)
  for (let count = 0; count < 5_000 && core.status().term < 6; count++) three.tick(1)
  three.isolate(1)

  core.skipTicks(10_000)
  t.is(roleOf(three.tick(1, 1), 1), 'candidate')
  t.is(roleOf(three.tick(30, 1), 1), 'candidate')
  core.skipTicks(10_000)

  t.is(roleOf(three.tick(1, 1), 1), 'pre-candidate')
})
