/** Versions of Knex that the patch does not fit. test/libraries runs the real one. */
import { mkdirSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import path from 'node:path'
import test from 'ava'
import type { ExecutionContext } from 'ava'

import { KnexCommits } from '../../src/database/mount/knex-commits.js'
import { until } from '../../src/testing.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

type Transaction = new () => { commit(): Promise<string> }

/** Loads and patches a transaction class with these members. @returns it, and the warnings about Knex from now on. */
function patchKnex(t: ExecutionContext, members: string) {
  const file = path.join(temporaryDirectory(t), 'knex/lib/execution/transaction.js')
  mkdirSync(path.dirname(file), { recursive: true })
  writeFileSync(file, `module.exports = class { ${members} }`)
  const require = createRequire(file)
  const warnings: string[] = []
  const note = ({ code, message }: Error & { code?: string }): void => {
    if (code === 'CLUSTOR_KNEX_COMMIT') warnings.push(message)
  }
  process.on('warning', note)
  t.teardown(() => {
    process.off('warning', note)
    Reflect.deleteProperty(require.cache, require.resolve(file))
  })
  const Loaded = require(file) as Transaction
  new KnexCommits().notePrepared({}, 'BEGIN;')
  return { Loaded, warnings }
}

test.serial('a Knex without _rejecter commits as before, and the process warns', async (t) => {
  const { Loaded, warnings } = patchKnex(t, "async commit() { return 'committed' }")

  t.is(await new Loaded().commit(), 'committed')

  t.regex(await until(() => warnings[0]), /have no _rejecter.*await trx\.executionPromise/)
})

test.serial('the process warns of a Knex whose transactions inherit no commit', async (t) => {
  const { warnings } = patchKnex(t, '')

  t.regex(await until(() => warnings[0]), /have no commit/)
})
