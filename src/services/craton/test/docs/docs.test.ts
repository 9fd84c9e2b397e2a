import { readFileSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import test from 'ava'
import { configurationTables } from './configuration-tables.js'

const root = fileURLToPath(new URL('../../../', import.meta.url))
const read = (file: string): string => readFileSync(path.join(root, file), 'utf8')

test('docs/configuration.md has the tables that the code makes', (t) => {
  for (const table of configurationTables())
    t.true(read('docs/configuration.md').includes(table), table)
})
