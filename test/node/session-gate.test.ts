import test from 'ava'

import { asIndex } from '../../src/base/ids.js'
import { SessionGate } from '../../src/node/partitions/session-gate.js'
import type { SessionAccess } from '../../src/replica/sessions/session-access.js'

/** A gate of a replica whose sessions 1 and 2 belong to `till`, and what became of each proposal. */
function gate() {
  let isCurrent = false
  let wake = (): void => undefined
  const replica = {
    sessionAccess: (session: number, owner: string | null): SessionAccess => {
      if (!isCurrent) return 'later'
      if (session > 2) return 'unknown'
      return owner === 'till' ? 'allowed' : 'foreign'
    },
    nextChange: () => new Promise<void>((resolve) => (wake = resolve)),
  }
  const seen: string[] = []
  const sessions = new SessionGate(replica)
  return {
    seen,
    becomeCurrent: async () => {
      isCurrent = true
      wake()
      await Promise.resolve()
      await Promise.resolve()
    },
    wake: async () => {
      wake()
      await Promise.resolve()
      await Promise.resolve()
    },
    enter: (owner: string, session: number, sequence: number) => {
      sessions.enter({
        stamp: { session: asIndex(session), sequence, acknowledgedSequence: 0 },
        owner,
        propose: () => seen.push(`${session}/${sequence}`),
        refuse: ({ code }) => seen.push(code),
      })
    },
  }
}

test('a session serves him who opened it, and nobody else', async (t) => {
  const { enter, seen, becomeCurrent } = gate()
  await becomeCurrent()

  enter('till', 1, 1)
  enter('eve', 1, 2)
  enter('till', 3, 1)

  t.deepEqual(seen, ['1/1', 'ERR_FORBIDDEN', 'ERR_SESSION_EXPIRED'])
})

test('a new leader decides when it knows every session, and in the order of the calls', async (t) => {
  const { enter, seen, becomeCurrent, wake } = gate()

  enter('till', 1, 1)
  enter('eve', 1, 2)
  enter('till', 1, 2)
  await wake()
  t.deepEqual(seen, [])
  await becomeCurrent()

  t.deepEqual(seen, ['1/1', 'ERR_FORBIDDEN', '1/2'])
})
