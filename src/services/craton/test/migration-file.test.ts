import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import type { ExecutionContext } from 'ava'
import test from 'ava'
import { readMigration } from '../cli/admin/migration-file.js'

const sql = `CREATE TABLE t (state text);\nINSERT INTO t VALUES ('Geprüft');`

async function read(
  t: ExecutionContext,
  bytes: Buffer,
  { encoding, isApplied = false }: { encoding?: string; isApplied?: boolean } = {},
): Promise<{ text: string; warnings: string }> {
  const folder = await mkdtemp(path.join(tmpdir(), 'craton-migration-'))
  t.teardown(() => rm(folder, { recursive: true }))
  const file = path.join(folder, '1.sql')
  await writeFile(file, bytes)
  const warnings: string[] = []
  const text = await readMigration(file, {
    encoding,
    isApplied: () => Promise.resolve(isApplied),
    warn: (warning) => warnings.push(warning),
  })
  return { text, warnings: warnings.join() }
}

test('a migration is read by its byte order mark, or in the encoding that is named', async (t) => {
  const expected = { text: sql, warnings: '' }

  t.deepEqual(await read(t, Buffer.from(`\ufeff${sql}`)), expected)
  t.deepEqual(await read(t, Buffer.from(`\ufeff${sql}`, 'utf16le')), expected)
  t.deepEqual(await read(t, Buffer.from(sql, 'latin1'), { encoding: 'windows-1252' }), expected)
})

test('bytes that are not UTF-8 are refused where they would change a table', async (t) => {
  await t.throwsAsync(read(t, Buffer.from(sql, 'latin1')), {
    message: /1\.sql:2: .*UTF-8.*--encoding/,
  })
})

test('in a comment, and in an applied migration, they get a warning', async (t) => {
  const commented = await read(t, Buffer.from('-- Geprüft\nSELECT 1', 'latin1'))
  const applied = await read(t, Buffer.from(sql, 'latin1'), { isApplied: true })

  t.regex(commented.warnings, /only comments/)
  t.regex(applied.warnings, /in a new migration/)
  t.is(applied.text, sql.replace('ü', '\ufffd'))
})
