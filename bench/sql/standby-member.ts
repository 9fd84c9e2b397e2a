/** The application of `clustor bench sql --mounts` with `standby`. Only the active one runs. It answers each order with a rate. */
import { connect } from './bank.js'
import { callsOf, rateOf, schema } from './mount-loads.js'
import type { Load } from './mount-loads.js'

const connection = connect(process.argv[2] ?? '')
connection.exec(schema)
const calls = callsOf(connection)

function fail(error: unknown): never {
  console.error(error)
  process.exit(1)
}

process.on('disconnect', () => process.exit())
process.on('message', ({ load, seconds }: { load: Load; seconds: number }) => {
  rateOf(calls[load], seconds).then((rate) => process.send?.(rate), fail)
})
process.send?.('ready')
