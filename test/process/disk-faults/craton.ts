import { randomUUID } from 'node:crypto'
import { readdirSync, rmSync } from 'node:fs'
import path from 'node:path'

import type { Health } from '../../../src/admin.js'
import { until } from '../../../src/testing.js'
import { addressOf, call } from '../lifecycle/program.js'
import type { NodePlace } from '../lifecycle/program.js'
import { craton } from '../lifecycle/programs.js'
import type { Victim } from './faulty-cluster.js'
import type { DiskScenario } from './matrix.js'

/** `log/index` is written in blocks of so many events. */
const blockEvents = 1024
/** So many events fill a segment. */
const segmentEvents = 200
/** The files that an erasure writes, apart from tables. */
const erasedFiles = /^(wal|meta\/state|log\/index)(\/|$)/
/** Only the first tenant has tables, which take seconds to open or to rebuild. */
const [withTables, withoutTables] = [1, 2]
const rebuiltTables = 'projections/tenant_*.rebuilding'

const concerns = (file: string | null, folder: string): boolean => file?.startsWith(folder) ?? true

/** A request without a body. Unlike `call` it has no deadline, since its work grows with the log. */
async function send<Answer>(node: NodePlace, method: string, route: string): Promise<Answer> {
  const response = await fetch(`http://${addressOf(node)}${route}`, { method })
  if (!response.ok) throw new Error(`${route}: HTTP ${response.status}: ${await response.text()}`)
  return (await response.json()) as Answer
}

async function countWithSql(node: NodePlace): Promise<number> {
  const sql = "SELECT count(*)::int FROM events WHERE type = 'Added'"
  const { rows } = await call<{ rows: [[number]] }>(node, `/v1/tenants/${withTables}/sql`, { sql })
  return rows[0][0]
}

async function append(node: NodePlace, tenant: number, subject: string, count = 1): Promise<void> {
  const events = Array.from({ length: count }, () => ({ subject, type: 'Filler' }))
  await call(node, `/v1/tenants/${tenant}/events`, { events })
}

/** An erasure rewrites the state, the index and the tables, takes a snapshot, and releases the Raft log. */
async function erase(node: Victim, tenant: number): Promise<void> {
  const stream = randomUUID()
  await append(node, tenant, stream)
  const { job } = await send<{ job: string }>(
    node,
    'DELETE',
    `/v1/tenants/${tenant}/streams/${stream}`,
  )
  await until(async () => {
    // A damaged state that was put aside holds keys, so the job waits until an operator deletes it.
    for (const name of readdirSync(node.dataDirectory).filter((it) => it.startsWith('damaged-')))
      rmSync(path.join(node.dataDirectory, name), { recursive: true })
    return (await call<{ state: string }>(node, `/v1/jobs/${job}`)).state === 'done'
  })
}

export const cratonScenario: DiskScenario = {
  program: craton,
  variables: { CRATON_STORAGE_SEGMENT_SIZE: '64KB', CRATON_PROJECTIONS_CHECKPOINT_INTERVAL: '1' },
  groups: [
    `${rebuiltTables}/*`,
    'projections/tenant_*/data*',
    // The engine's own tests go through these one by one.
    'wal*/.write_probe',
    'wal/_control*',
    'wal/craton/snapshots*',
    'wal/*.next',
  ],
  sampleSize: 3,
  async exercise(node, file) {
    const { tenants } = await call<{ tenants: unknown[] }>(node, '/v1/tenants')
    if (tenants.length === 1) await call(node, '/v1/tenants', { id: withoutTables, name: 'other' })
    await append(
      node,
      withoutTables,
      'filler',
      concerns(file, 'log/index') ? blockEvents : segmentEvents,
    )
    if (concerns(file, 'projections')) {
      await countWithSql(node)
      await erase(node, withTables)
    } else if (file !== null && erasedFiles.test(file)) await erase(node, withoutTables)
  },
  async findProblem(node, file, acknowledged) {
    // A follower forwards writes before it has opened its log again, and may lack the dropped pages until then.
    const { checks } = await call<{ checks: { appends: Health } }>(node, '/ready')
    if (checks.appends.status !== 'ok') throw new Error(checks.appends.message)
    const { repaired, damaged } = await send<Record<string, unknown[]>>(
      node,
      'POST',
      '/v1/log/repair',
    )
    if (repaired?.length !== 0 || damaged?.length !== 0)
      return `records were lost: ${JSON.stringify({ repaired, damaged })}`
    const count = concerns(file, 'projections') ? await countWithSql(node) : acknowledged
    return count === acknowledged ? null : `SQL counts ${count} of ${acknowledged} events`
  },
  // The engine stops a replica whose own log has failed to sync.
  readsWhileFull: ({ file, call }) => !(file.startsWith('wal/') && call === 'sync'),
}
