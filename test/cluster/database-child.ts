// One node of a history that has a database beside its key-value store, until its parent ends it or goes away.
import { KeyValueMachine, Node } from '../../src/index.js'
import type { NodeOptions } from '../../src/index.js'
import { rowsDatabase, rowsPartition } from '../history/sql-rows.js'

process.once('disconnect', () => process.exit(0))
// Ctrl-C is for the parent.
process.on('SIGINT', () => undefined)
const node = await Node.open({
  insecure: true,
  ...(JSON.parse(process.argv[2] ?? '{}') as NodeOptions),
  machines: { 'key-value': () => new KeyValueMachine(), rows: rowsDatabase },
  onProblem: (error) => {
    if (error.code === 'ERR_INVARIANT' || error.code === 'ERR_APPLY_FAULT') console.error(error)
    if (process.connected) process.send?.({ problem: error.code })
  },
})
process.on('message', () => {
  node.close().then(
    () => process.exit(0),
    (error: unknown) => {
      console.error(error)
      process.exit(1)
    },
  )
})
process.send?.('ready')
await node.replicate(rowsPartition, rowsDatabase, { timeoutMs: 600_000 })
