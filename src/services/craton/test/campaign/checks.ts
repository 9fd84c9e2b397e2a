/** The four rules of a recovery. */
import assert from 'node:assert/strict'
import path from 'node:path'
import { readRevocations } from 'clustor'
import { until } from 'clustor/testing'
import { openCheckpoint } from '../../core/note.js'
import { CratonError } from '../../index.js'
import type { PostgresServer } from '../process/postgres-server.js'
import type { LocalNode } from '../recovery/local-node.js'
import { filesWith } from './disk.js'
import type { History } from './model.js'
import { cursorOf, secretOf, visibleEvents } from './model.js'

/** The leaves that each origin has signed. */
export type Signed = Map<string, readonly string[]>

/** An origin only ever signs a longer version of the same log. Adds what it signs now. */
export async function checkOrigin(node: LocalNode, signed: Signed): Promise<void> {
  const { notary, replica } = node.services
  await replica.barrier()
  const checkpoint = openCheckpoint(notary.checkpoint(), notary.verifier)
  assert(checkpoint !== null)
  const leaves = Array.from({ length: checkpoint.size }, (_, position) =>
    replica.log.hashAt(0, position).toString('hex'),
  )
  const before = signed.get(checkpoint.origin) ?? []
  assert.deepEqual(leaves.slice(0, before.length), before, 'one origin has signed two histories')
  signed.set(checkpoint.origin, leaves)
}

/** A consumer of any earlier history goes on only if it misses nothing, and is otherwise sent back to where the histories agree. */
export async function checkPositions(node: LocalNode, signed: Signed): Promise<void> {
  const current = signed.get(await node.origin()) ?? []
  for (const [origin, leaves] of signed) {
    const differing = leaves.findIndex((leaf, position) => leaf !== current[position])
    const after = differing < 0 ? leaves.length - 1 : differing
    const refusal = await node.client.read({ after, origin }).then(
      () => null,
      (error: unknown) => error,
    )
    if (refusal === null && differing < 0) continue
    assert(refusal instanceof CratonError, `position ${after} of ${origin} was accepted`)
    assert.equal(refusal.code, 'history_changed')
    const parted = Number(refusal.fields['parted_after'] ?? NaN)
    assert(parted < after, refusal.message)
    await node.client.read({ after: parted, origin })
  }
}

/** The events and the cursor are those of the model. */
export async function checkState(
  { client }: LocalNode,
  history: History,
  erased: ReadonlySet<string>,
): Promise<void> {
  const events = await client.read({ type: 'Noted', limit: 10_000 })
  assert.deepEqual(
    events.map(({ position, data }) => [Number(position), data]),
    visibleEvents(history, erased),
  )
  assert.equal(await client.cursor('consumer'), cursorOf(history))
  for (const stream of erased) await assert.rejects(client.read({ stream }), { code: 'erased' })
}

/** The tables are those of the model's migrations, and each has all its events. */
export async function checkTables(
  { client }: LocalNode,
  history: History,
  erased: ReadonlySet<string>,
): Promise<void> {
  const tables = history.migrations.map(({ table }) => table).sort()
  // The first answer waits for the database to be built.
  const schema = await until(() => client.schema(), patiently)
  assert.deepEqual(schema.tables.map(({ name }) => name).sort(), tables)
  for (const table of tables) {
    const { rows } = await client.sql(`SELECT at, note FROM ${table} ORDER BY at`)
    assert.deepEqual(rows, visibleEvents(history, erased))
  }
}

export async function checkRevoked(node: LocalNode, serials: readonly string[]): Promise<void> {
  const known = (): string[] => Object.keys(readRevocations(path.join(node.directory, 'wal')))
  await until(() => serials.every((serial) => known().includes(serial)))
}

/** No file and no database has the text, the name or a key of an erased person. */
export async function checkTraces(
  { folder, server }: { readonly folder: string; readonly server: PostgresServer | null },
  erased: ReadonlySet<string>,
  wrappedKeys: readonly string[],
): Promise<void> {
  assert.deepEqual(filesWith(folder, [...erased, ...wrappedKeys]), [])
  if (server === null) return
  for (const database of await server.cratonDatabases()) {
    const content = await server.ask(
      `SET craton.position = 0; SELECT database_to_xml(false, false, '')`,
      database,
    )
    for (const person of erased)
      assert(!content.includes(secretOf(person)), `${database} has ${person}`)
  }
}

/** For what builds a database, on a machine that may be busy. */
export const patiently = { timeoutMs: 600_000 }
