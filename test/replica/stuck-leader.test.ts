import test from 'ava'

import { asIndex, asTerm } from '../../src/base/ids.js'
import type { Core } from '../../src/raft/core.js'
import type { Message } from '../../src/raft/messages.js'
import { idle, replacementOf } from './support-replacement.js'

const syncStallMs = 5_000
const settings = { syncStallMs, tickMs: 10, electionTimeoutMsMax: 300, electionPatienceMs: 800 }
const heartbeat = (term: number) => ({ kind: 'heartbeat', term }) as Message
const grant = (term: number) => ({ kind: 'pre-vote-response', term, rejected: false }) as Message

/** A follower with a durable entry that has not committed in term 2 for `syncStallMs`. */
function stuck() {
  const core = {
    commitIndex: asIndex(3),
    lastIndex: asIndex(9),
    leadingTerm: null,
    status: () => ({ transferee: 0 }),
    pollCount: 0,
    pollVoters: (): number => (core.pollCount += 1),
    forgetLeader: () => undefined,
  }
  const watch = replacementOf({
    core: core as unknown as Core,
    settings,
    executor: { durableIndex: asIndex(9) },
  })
  for (const nowMs of [0, 0, syncStallMs - 1, syncStallMs])
    watch.check(nowMs, { ...idle, followedTerm: asTerm(2) })
  return { core, watch }
}

test('a follower ignores a stuck leader only after a grant, and hears its successor', (t) => {
  const { core, watch } = stuck()
  t.is(core.pollCount, 1)
  t.true(watch.admits(heartbeat(2)))

  watch.admits(grant(3))

  t.false(watch.admits(heartbeat(2)))
  t.true(watch.admits(heartbeat(3)))
})

test('it hears the leader again after enough ticks, however long they take', (t) => {
  const { watch } = stuck()
  watch.admits(grant(3))

  for (let count = 1; count <= 40; count++) {
    t.false(watch.admits(heartbeat(2)))
    watch.check(count * 60_000, { ...idle, followedTerm: null })
  }

  t.true(watch.admits(heartbeat(2)))
})

test('a grant does not count after a commit', (t) => {
  const { core, watch } = stuck()
  core.commitIndex = asIndex(4)

  watch.admits(grant(3))

  t.true(watch.admits(heartbeat(2)))
})

test('a new leader is not blamed for the wait before its term', (t) => {
  const { core, watch } = stuck()

  for (const nowMs of [2 * syncStallMs, 2 * syncStallMs + 500])
    watch.check(nowMs, { ...idle, followedTerm: asTerm(3) })
  watch.admits(grant(4))

  t.is(core.pollCount, 1)
  t.true(watch.admits(heartbeat(3)))
})
