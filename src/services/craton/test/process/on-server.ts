import test from 'ava'
import { hasPostgres } from './postgres-server.js'

/** Runs the tests of another file with the tables on a PostgreSQL server. */
export async function runOnServer(load: () => Promise<unknown>): Promise<void> {
  process.env['CRATON_TEST_BACKEND'] = 'server'
  if (hasPostgres) await load()
  else
    test.skip('the same with the tables on a server (needs postgresql)', (t) => {
      t.fail()
    })
}
