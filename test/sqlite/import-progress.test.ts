import path from 'node:path'

import test from 'ava'

import { formatProgress } from '../../src/cli/progress-notes.js'
import { ImportSource } from '../../src/cli/sql/import-source.js'
import { importFile } from '../../src/cli/sql/transfer.js'
import type { SqlAccess } from '../../src/database/tasks/sql-operation.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import { connect } from './fixtures/driver.js'

test('an import never reports the same progress twice', async (t) => {
  const file = path.join(temporaryDirectory(t), 'app.db')
  const db = connect(file)
  db.exec(
    'CREATE TABLE a (v); CREATE TABLE b (v); CREATE INDEX i ON b (v); INSERT INTO b VALUES (1)',
  )
  db.close()
  using source = ImportSource.open(file)
  const acceptAll = (() => Promise.resolve({ logsPages: true })) as SqlAccess
  const lines: string[] = []

  await importFile(acceptAll, source, {
    signal: new AbortController().signal,
    onWarning: (warning) => t.fail(warning),
    onProgress: (progress) => lines.push(formatProgress(progress)),
  })

  t.deepEqual(lines, [...new Set(lines)])
  t.true(lines.includes('importing the schema: 3 entries'))
  t.true(lines.includes('importing rows: 1 of 1 entries (100 %)'))
})
