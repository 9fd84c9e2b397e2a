/** The folders of migration tools on a node. The expected rows are those that dbmate 2.36 leaves. */
import path from 'node:path'
import ava from 'ava'
import type { ExecutionContext } from 'ava'

import { TestCluster, until } from '../../src/testing.js'
import { runInProcess } from '../cluster/in-process-command.js'
import { folderWith } from '../machine/fixtures/migration-folder.js'
import type { Files } from '../machine/fixtures/migration-folder.js'
import { connect } from './fixtures/driver.js'
import { defineNotes, newDirectory } from './fixtures/notes.js'

const test = ava.serial

const schema = `
  CREATE TABLE teams (id INTEGER PRIMARY KEY, size);
  CREATE TABLE players (name, team REFERENCES teams ON DELETE CASCADE);
  INSERT INTO teams VALUES (1, 0);`
const players = 'SELECT name FROM players'
const up = (sql: string): string => `-- migrate:up\n${sql}\n-- migrate:down\nDROP TABLE teams;`

async function start(t: ExecutionContext, files: Files) {
  const warnings: string[] = []
  const note = ({ message }: Error): void => void warnings.push(message)
  process.on('warning', note)
  t.teardown(() => void process.off('warning', note))
  const app = defineNotes('', folderWith(t, files))
  const cluster = await TestCluster.start({ names: ['n1'], machines: { app } })
  t.teardown(() => cluster.remove())
  const open = () => cluster.node('n1').replicate('default', app)
  const importFile = async (sql: string): Promise<string> => {
    const file = path.join(newDirectory(t), 'in.db')
    const source = connect(file)
    source.exec(`${schema} INSERT INTO players VALUES ('real', 1); ${sql}`)
    source.close()
    const words = ['sql', 'import', 'default', file, '--endpoints', cluster.endpoint('n1')]
    return (await runInProcess(words, {})).stdout
  }
  return { warnings, open, importFile, ...(await open()) }
}

for (const [place, ballast] of [
  ['the event loop', 1],
  ['a thread', 2_000_000],
] as const) {
  test(`a dbmate migration on ${place} keeps the children of the rows that it replaces or deletes`, async (t) => {
    const { commands, queries, warnings } = await start(t, {
      '1_a.sql': up(
        `${schema} INSERT INTO players VALUES ('ann', 1); UPDATE teams SET size = zeroblob(${ballast})`,
      ),
      '2_b.sql': up('REPLACE INTO teams SELECT * FROM teams'),
      '3_c.sql': up('DELETE FROM teams'),
      '4_d.sql': up('INSERT INTO teams VALUES (1, 2)'),
    })

    t.deepEqual(await queries.column(players), ['ann'])
    t.notRegex(warnings.join(), /missing row/)
    await commands.exec('DELETE FROM teams')
    t.deepEqual(await queries.column(players), [])
  })
}

test('a row that the last migration leaves without its parent is reported', async (t) => {
  const { queries, warnings } = await start(t, {
    '1_a.sql': up(`${schema} INSERT INTO players VALUES ('ann', 2)`),
  })

  t.deepEqual(await queries.column(players), ['ann'])
  await until(() => warnings.join().includes('players that refers to a missing row of teams'))
})

test("an imported database follows the tool of its history table, and never runs that tool's ignored files", async (t) => {
  const { queries, open, importFile } = await start(t, {
    '1_a.sql': schema,
    '2_b.sql': 'REPLACE INTO teams VALUES (1, 5)',
    'seed.sql': "DELETE FROM players; INSERT INTO players VALUES ('test', 1)",
  })
  t.deepEqual(await queries.column(players), ['test'])

  const printed = await importFile("CREATE TABLE schema_migrations AS SELECT '1' AS version")
  await open()

  t.regex(printed, /do not run: seed\n.*run next: 2_b\n/)
  t.deepEqual(await queries.column(`${players} UNION ALL SELECT size FROM teams`), ['real', 5])
})

test('a placeholder is a warning in a new database, and is refused in an imported one', async (t) => {
  const { warnings, open, importFile } = await start(t, {
    'V1__a.sql': schema,
    'V2__b.sql': "INSERT INTO players VALUES ('${coach}', 1)",
  })

  const printed = await importFile(
    "CREATE TABLE flyway_schema_history AS SELECT 'V1__a.sql' AS script, 1 AS success",
  )

  t.regex(warnings.join(), /V2__b.sql has the placeholder/)
  t.regex(printed, /answers no calls yet, because .*placeholder/)
  await t.throwsAsync(open(), { code: 'ERR_MIGRATION_FAILED', message: /\$\{coach\}/ })
})
