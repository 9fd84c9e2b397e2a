/** Exports of the databases, while they sleep or take writes. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'

import type { Client } from '../../../../src/client.js'
import { operateAtLeader } from '../../../../src/client/client.js'
import { sqlAccess } from '../../../../src/database/tasks/sql-operation.js'
import { anyOf } from '../../../campaign/plan.js'
import { NotApplicable } from '../../../campaign/step-context.js'
import { eventually } from '../../../campaign/violation.js'
import { connect } from '../../../sqlite/fixtures/driver.js'
import type { FaultContext } from '../fault-context.js'
import { readRows } from '../restored-copy.js'
import { realScratchPrefix } from '../runtime/node-fs.js'
import { check, checkEqual } from '../workload/checks.js'
import { typedPartition } from '../workload/tally.js'
import type { Row } from '../workload/tally.js'
import type { TenantRow } from '../workload/tenant.js'

/** Each file must be intact, and have every write that was acknowledged before its export began. */
export async function exportDatabases(step: FaultContext): Promise<void> {
  const { tenants, program, typed } = step.operator
  const databases = tenants.all.filter(({ isDatabase }) => isDatabase)
  if (databases.length === 0) throw new NotApplicable('there is no database')
  for (const { name, writes } of databases) {
    const acknowledged = [...writes]
    const rows = await exportRows<TenantRow>(step, name, 'SELECT id FROM rows')
    const lost = acknowledged.find((id) => !rows.some((row) => row.id === id))
    check(lost === undefined, `the export of ${name} lacks the write ${lost}`)
  }
  if (program.storage !== 'database' || program.migratesTo !== null) return
  const { seenCount } = typed
  const sql = 'SELECT kind, id, now, token FROM entries ORDER BY serial'
  const exported = await exportRows<Row>(step, typedPartition, sql)
  check(exported.length >= seenCount, `an export has ${exported.length} of ${seenCount} rows`)
  const rows = await eventually(`${typedPartition} is readable`, () =>
    step.nodes.ask(step.nodes.names, readRows),
  )
  for (const [at, row] of exported.entries())
    checkEqual(`exported row ${at + 1}`, { ...row }, { ...rows[at] })
}

/** `clustor sql export` finishes its file with SQLite, which cannot open a simulated one. So this makes the command's requests itself. */
async function exportRows<Found>(
  { nodes, random }: FaultContext,
  partition: string,
  sql: string,
): Promise<Found[]> {
  const bytes = await eventually(`${partition} is exported`, () =>
    nodes.ask([anyOf(random, nodes.names)], (client) => download(client, partition)),
  )
  const directory = mkdtempSync(realScratchPrefix)
  const file = path.join(directory, 'export.db')
  writeFileSync(file, bytes)
  const connection = connect(file)
  try {
    const verdict = Object.values(connection.prepare('PRAGMA integrity_check').get() ?? {})
    checkEqual(`the integrity of the export of ${partition}`, verdict, ['ok'])
    return connection.prepare(sql).all() as Found[]
  } finally {
    connection.close()
    rmSync(directory, { recursive: true })
  }
}

async function download(client: Client, partition: string): Promise<Buffer> {
  const send = sqlAccess((operation) => operateAtLeader(client, partition, operation, {}))
  const id = `export at ${performance.now()}`
  await send({ step: 'begin-export', id, dropsEngineTables: true })
  let bytes = Buffer.alloc(0)
  try {
    for (;;) {
      const chunk = await send<Uint8Array>({ step: 'export', id, offset: bytes.length })
      if (chunk.length === 0) return bytes
      bytes = Buffer.concat([bytes, chunk])
    }
  } finally {
    await send({ step: 'end-export', id }).catch(() => undefined)
  }
}
