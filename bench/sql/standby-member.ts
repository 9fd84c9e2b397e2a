/** The application of `clustor bench sql --mounts` with `standby`. Only the active one runs. It answers each order with a rate. */
import { connect } from './bank.js'
import { callsOf, rateOf, schema } from './mount-loads.js'
import type { Calls, Load } from './mount-loads.js'
import { callsOfSqlite3 } from './sqlite3-loads.js'

const [path = '', driver] = process.argv.slice(2)
const calls = driver === 'sqlite3' ? await callsOfSqlite3(path) : callsOfUsualDriver()

function callsOfUsualDriver(): Calls {
  const connection = connect(path)
  connection.exec(schema)
  return callsOf(connection)
}

function fail(error: unknown): never {
  console.error(error)
  process.exit(1)
}

process.on('disconnect', () => process.exit())
process.on('message', ({ load, seconds }: { load: Load; seconds: number }) => {
  rateOf(calls[load], seconds).then((rate) => process.send?.(rate), fail)
})
process.send?.('ready')
