import test from 'ava'

import type { DiskBudget } from '../../src/node/databases/disk-budget.js'
import { SpaceSurvey } from '../../src/node/databases/space-survey.js'
import type { SurveyPorts } from '../../src/node/databases/space-survey.js'
import type { Replica } from '../../src/replica/replica.js'

const mebibyte = 2 ** 20

/** Voters 1 and 2 have 10 MiB free. Voter 3 is connected, and never answers. */
function surveyWithSilentVoter(): SpaceSurvey {
  const freeBytes = 10 * mebibyte
  const reply = { spareBytes: freeBytes, missingBytes: 0 }
  const replica = { status: () => ({ voters: [1, 2, 3], replica: 1 }) }
  const budget = {
    spareBytes: freeBytes,
    claim: () => Promise.resolve({ kind: 'room' }),
  }
  const ports = {
    authority: { mayUse: () => true },
    peers: () => [2, 3].map((id) => ({ replica: id, state: 'connected' })),
    callReplica: (id: number) => (id === 2 ? Promise.resolve(reply) : new Promise(() => undefined)),
  }
  return new SpaceSurvey(
    replica as unknown as Replica,
    budget as unknown as DiskBudget,
    ports as unknown as SurveyPorts,
  )
}

test('a large write that a majority has room for does not wait for a silent voter', async (t) => {
  const survey = surveyWithSilentVoter()
  const bytes = 2 * mebibyte
  const size = { pageBytes: bytes, logBytes: bytes, unstoredBytes: bytes, addedBytes: bytes }

  t.false(await survey.isAmple(bytes))
  t.is(await survey.claim(size), null)
})
