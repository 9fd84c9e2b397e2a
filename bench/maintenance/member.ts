/** One node of `npm run bench:maintenance`, with default timeouts. It answers each message of its parent with a `Reading`. */
import { monitorEventLoopDelay } from 'node:perf_hooks'

import { Node } from '../../src/index.js'
import type { NodeOptions } from '../../src/index.js'
import { defineDatabase } from '../../src/sqlite.js'
import { connect } from '../sql/bank.js'

export type Request =
  | { readonly kind: 'fill'; readonly rowCount: number }
  | { readonly kind: 'deploy'; readonly migrations: readonly string[] }
  | { readonly kind: 'read' }

export interface Reading {
  /** Since the previous reading. */
  readonly stallMs: number
  readonly term: number
  readonly leads: boolean
}

const rowsPerCommand = 2_000
const schema =
  'CREATE TABLE orders (id INTEGER PRIMARY KEY, customer TEXT, total INTEGER, note TEXT)'
const fill = `
  WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT ${rowsPerCommand})
  INSERT INTO orders (customer, total, note)
  SELECT printf('customer-%08d', (i + ?) * 7919 % 1000003), i % 977, printf('%.200c', 'x') FROM n`

const options = JSON.parse(process.argv[2] ?? '{}') as NodeOptions
const delay = monitorEventLoopDelay({ resolution: 10 })

async function open(migrations: readonly string[]) {
  const shop = defineDatabase({
    connect,
    migrations: [schema, ...migrations].map((sql, at) => ({ name: String(at), sql })),
    commands: { fill: (db, first: number) => db.prepare(fill).run(first).changes },
  })
  const node = await Node.open({ ...options, machines: { shop } })
  return { node, ...(await node.replicate('default', shop)) }
}

let running = await open([])

async function answer(request: Request): Promise<Reading> {
  if (request.kind === 'fill') {
    for (let first = 0; first < request.rowCount; first += rowsPerCommand)
      await running.commands.fill(first, { timeoutMs: 60_000 })
  } else if (request.kind === 'deploy') {
    await running.node.drain()
    await running.node.close()
    running = await open(request.migrations)
  }
  const stallMs = delay.max / 1e6
  if (request.kind === 'read') delay.reset()
  const { term = 0, role } = running.node.partition('default')?.status() ?? {}
  return { stallMs, term, leads: role === 'leader' }
}

process.on('disconnect', () => process.exit())
process.on('message', (request: Request) => {
  answer(request).then(
    (reading) => process.send?.(reading),
    (error: unknown) => {
      console.error(error)
      process.exit(1)
    },
  )
})
delay.enable()
process.send?.({})
