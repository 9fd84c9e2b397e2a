import test from 'ava'

import { newestRulesVersion, rulesOf } from '../../src/machine/storage/rules.js'
import { rowChunks } from '../../src/sqlite/file/row-digest.js'

test('a digest whose reader was closed meanwhile ends with the reason for that', async (t) => {
  const reason = new Error('the replica has fallen asleep')
  const closed = { prepare: () => t.fail('the closed reader is used') }
  const rules = rulesOf({ rules: newestRulesVersion })

  const chunks = rowChunks(closed as never, AbortSignal.abort(reason), rules)

  await t.throwsAsync(chunks.next(), { is: reason })
})
