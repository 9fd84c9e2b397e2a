import { createHash } from 'node:crypto'
import test from 'ava'
import type { ExecutionContext } from 'ava'

import type { HistoryRow } from '../../src/database/migrations/conventions.js'
import { planImport } from '../../src/database/migrations/import-history.js'
import { migrationsOf } from '../../src/database/migrations/migration-list.js'
import { checksumOf } from '../../src/database/migrations/migration.js'
import type { DatabaseOrigin, SqlMigration } from '../../src/database/migrations/migration.js'
import { planMigrations } from '../../src/database/migrations/plan.js'
import { folderWith } from './fixtures/migration-folder.js'
import type { Files } from './fixtures/migration-folder.js'

const used = { kind: 'used' } as const
const kinds = ['new', 'used', 'imported'] as const

const read = (t: ExecutionContext, given: Files | SqlMigration[], confirmed: string[] = []) =>
  migrationsOf(Array.isArray(given) ? given : folderWith(t, given), 'none', confirmed)()

const historyOf = (applied: Files) =>
  Object.entries(applied).map(([name, text]) => ({ name, checksum: checksumOf(text) }))

/** @param applied the text of each applied migration, by name. */
function plan(
  t: ExecutionContext,
  given: Files | SqlMigration[],
  applied: Files = {},
  origin: DatabaseOrigin = used,
) {
  const { steps, refusal, warnings } = planMigrations(read(t, given), historyOf(applied), origin)
  const runs = steps
    .map(({ sql }) => sql.replace('PRAGMA foreign_keys=OFF;', '').replace(/^--.*|\s/gm, ''))
    .join(' ')
  return { runs, refusal: refusal ?? '', warning: warnings.join('\n') }
}

const running = (runs: string) => ({ runs, refusal: '', warning: '' })
const journal = (...tags: string[]) => ({
  'meta/_journal.json': JSON.stringify({ entries: tags.map((tag) => ({ tag })) }),
})

test('a renamed migration stays applied, and a copy of one is new', (t) => {
  const applied = { '0_a': 'A', '1_b': 'B' }
  const upgraded = {
    '20260101_a/migration.sql': 'A',
    '20260101_a/snapshot.json': '{}',
    '20260102_b/migration.sql': 'B\r\n',
  }

  t.deepEqual(plan(t, upgraded, applied), running(''))
  t.deepEqual(plan(t, { '0_a.sql': 'A', '5_x.sql': 'B', '6_c.sql': 'C' }, applied), running('C'))
  t.deepEqual(plan(t, { '0_a.sql': 'A', '1_b.sql': 'B', '2_b.sql': 'B' }, applied), running('B'))
  t.regex(
    plan(t, { '1_b.sql': 'B', '2_x.sql': 'A' }, applied).warning,
    /2_x.sql does not run.* 0_a/,
  )
})

test('a new migration may take the former name of a renamed one', (t) => {
  const set = read(t, { '0.sql': 'A', '1.sql': 'B' })
  const before = historyOf({ 1: 'A' })

  const after = [...before, ...planMigrations(set, before, used).steps]

  t.deepEqual(
    after.map(({ name }) => name),
    ['1', '1~1'],
  )
  t.deepEqual(planMigrations(set, after, used), { steps: [], refusal: null, warnings: [] })
  t.regex(
    planMigrations(read(t, { '0.sql': 'A', '1.sql': 'C' }), after, used).refusal ?? '',
    /edited/,
  )
})

test('an edit is refused before anything runs, also with a new number', (t) => {
  t.like(plan(t, { '1_a.sql': 'X', '2_b.sql': 'B' }, { '1_a': 'A' }), { runs: '' })
  t.regex(plan(t, { '2_a.sql': 'X' }, { '1_a': 'A' }).refusal, /2_a.sql was edited .* as 1_a/)
})

test('a new migration before an applied one is refused, naming both', (t) => {
  const applied = { '1_a': 'A', '3_c': 'C' }
  const branch = { '1_a.sql': 'A', '2_b.sql': 'B' }
  const [z, y] = [
    { name: 'z', sql: 'Z' },
    { name: 'y', sql: 'Y' },
  ]

  t.regex(
    plan(t, { ...branch, '3_c.sql': 'C' }, applied).refusal,
    /2_b.sql comes before 3_c.sql.*rename/,
  )
  t.regex(plan(t, branch, applied).refusal, /2_b.sql comes before 3_c/)
  t.regex(plan(t, [y, z], { z: 'Z' }).refusal, /y comes before z.*move/)
  t.deepEqual(plan(t, [z, y], { z: 'Z' }), running('Y'))
})

test('older code, a pruned folder and unnumbered files keep working', (t) => {
  const applied = { '1_a': 'A', '2_b': 'B' }
  const unnumbered = plan(t, { 'orders.sql': 'O', 'users.sql': 'U' }, { users: 'U' })
  const reverted = plan(t, { '1_a.sql': 'A', '3_c.sql': 'C' }, applied)

  t.deepEqual(plan(t, { '1_a.sql': 'A' }, applied), running(''))
  t.deepEqual(plan(t, { '2_b.sql': 'B', '3_a.sql': 'C' }, applied), running('C'))
  t.deepEqual([unnumbered.runs, reverted.runs], ['O', 'C'])
  t.regex(unnumbered.warning, /orders.sql comes before users.sql/)
  t.regex(reverted.warning, /restore 2_b/)
})

test('what an earlier release has applied is never refused', (t) => {
  const both = 'B;\n-- Down Migration\nUNDO;'
  const files = {
    ...journal('1_a', '2_b', '3_c'),
    '1_a.sql': 'A',
    '2_b.sql': both,
    '3_c.sql': 'C',
    'seed.sql': 'S',
  }
  const flyway = { 'U1__a.sql': 'U', 'V1__a.sql': 'A', 'V2__b.sql': 'B' }

  t.like(plan(t, files, { '2_b': both, seed: 'S', '1_a': 'A' }), { runs: 'C', refusal: '' })
  t.deepEqual(plan(t, flyway, { U1__a: 'U', V1__a: 'A' }), running('B'))
  t.like(plan(t, { '1.sql': 'A', '2.js': '' }, { 1: 'A' }), { refusal: '' })
  t.like(plan(t, { '1.js': '', '2.sql': 'B', '3.sql': 'C' }, { 2: 'B' }), { runs: 'C' })
})

test('only up sections run', (t) => {
  const headings = [
    ['migrate:up', 'migrate:down transaction:false'],
    ['+goose Up', '+goose Down'],
    ['+migrate Up', '+migrate Down'],
    ['Up Migration', 'Down migration'],
    ['=== UP ===', '=== DOWN ==='],
    ['!Ups', '!Downs'],
    ['// create a table', '//@UNDO'],
  ] as const
  const runs = (sql: string) => plan(t, [{ name: 'a', sql }])

  for (const [up, down] of headings)
    t.deepEqual(runs(`-- ${up}\r\nA;\r\n  --${down}\r\nUNDO;`), running('A;'), down)
  t.deepEqual(runs('-- migrate:down\nUNDO;\n-- migrate:up\nA;'), running('A;'))
  t.deepEqual(runs("A '\n-- migrate:down\n';\n-- down with duplicates\nB;"), running("A'';B;"))
})

test("a tool's folder runs in the tool's order", (t) => {
  const drizzle = plan(t, {
    ...journal('0_z', '0_a', '2_c'),
    '0_z.sql': 'Z',
    '0_a.sql': 'A',
    '1_own.sql': 'OWN',
    '2_c.sql': 'C',
    'migrations.js': '',
  })
  const flyway = {
    'R__view.sql': 'R',
    'U1__a.sql': 'U',
    'V1__a.sql': 'A',
    'V1_1__b.sql': 'B',
    'V1.10__c.sql': 'C',
  }

  t.is(drizzle.runs, 'Z A OWN C')
  t.regex(drizzle.warning, /1_own.sql is not listed in meta\/_journal.json, but runs/)
  t.deepEqual(plan(t, flyway), running('A B C R'))
  t.deepEqual(plan(t, { '1.up.sql': 'A', '1.down.sql': 'U', 'README.md': '' }), running('A'))
})

const dbmate = { '1_a.sql': '-- migrate:up\nA' }
const wipe = 'DELETE FROM t'

test('a doubtful file creates a database with a warning, and is refused only where it could harm data', (t) => {
  const doubts: [Files, string, RegExp, DatabaseOrigin['kind']][] = [
    [
      { ...journal('1_a'), 'views.sql': 'DROP VIEW IF EXISTS v' },
      'views.sql',
      /is not listed/,
      'imported',
    ],
    [{ ...journal('1_a'), 'seed.sql': wipe }, 'seed.sql', /is not listed/, 'used'],
    [{ ...journal('1_a', '2_b', '3_c'), '3_c.sql': 'C' }, '2_b.sql', /missing/, 'used'],
    [{ 'meta/_journal.json': '<<<<<<<' }, 'meta/_journal.json', /merge conflict/, 'used'],
    [{ '2_b.ts': '' }, '2_b.ts', /is numbered/, 'imported'],
    [{ '2_b/change.sql': 'B' }, '2_b/change.sql', /is numbered/, 'imported'],
    [{ '1_a.rollback.sql': 'DROP TABLE t' }, '1_a.rollback.sql', /may undo 1_a.sql/, 'used'],
    [{ '2.sql': 'B;\n-- Rollback:\nALTER TABLE t DROP c;' }, '2.sql', /statements after/, 'used'],
    [
      { '2.sql': `${wipe};\n-- Undo\nCREATE TABLE undo_log (a)` },
      '2.sql',
      /statements after/,
      'imported',
    ],
    [{ '2.sql': `${wipe}\n-- down\nWHERE a` }, '2.sql', /statements after/, 'imported'],
    [{ '2.sql': '-- +goose ENVSUB ON\nB' }, '2.sql', /environment variables/, 'used'],
    [{ 'V2__b.sql': 'B', 'afterMigrate.sql': wipe }, 'afterMigrate.sql', /Flyway/, 'used'],
    [
      { 'V2__b.sql': "-- ${no}\nB '--${admin}'" },
      'V2__b.sql',
      /placeholder \$\{admin\}/,
      'imported',
    ],
    [
      { 'migration_lock.toml': '', '2/migration.sql': 'B', 'seed.sql': wipe },
      'seed.sql',
      /Prisma/,
      'used',
    ],
    [{ ...dbmate, 'seed.sql': wipe }, 'seed.sql', /dbmate/, 'imported'],
    [{ '2_b.sql': '-- +goose Up\nB', 'seed.sql': wipe }, 'seed.sql', /goose/, 'imported'],
    [{ '2_b.up.sql': 'B', 'seed.sql': wipe }, 'seed.sql', /sqlx/, 'imported'],
    [{ '2026-01-31-120000_b/up.sql': 'B', 'seed.sql': wipe }, 'seed.sql', /Diesel/, 'imported'],
  ]

  for (const [others, file, message, refusedFrom] of doubts) {
    const files = { '1_a.sql': 'A', ...others }
    for (const kind of kinds) {
      const { refusal, warning } = plan(t, files, {}, { kind })
      const isRefused = kinds.indexOf(kind) >= kinds.indexOf(refusedFrom)
      t.is(refusal !== '', isRefused, `${file} in a database that is ${kind}`)
      t.regex(refusal || warning, new RegExp(`${file} .*${message.source}.*confirmedMigrations`))
    }
    t.is(planMigrations(read(t, files, [file]), [], { kind: 'imported' }).refusal, null)
  }
  t.regex(
    plan(t, { '1.sql.txt': '', 'old/2.sql': '' }).warning,
    /do not run: 1.sql.txt, old\/2.sql/,
  )
  t.deepEqual(
    plan(t, { '1.sql': "A '${a}'", 'seed.sql': 'S' }, {}, { kind: 'imported' }),
    running("A'${a}' S"),
  )
})

test('a database with data does not pass over a script to a destructive migration', (t) => {
  const files = { '1_a.sql': 'A', '2_copy.go': '', '3_c.sql': 'ALTER TABLE t DROP COLUMN c' }
  const applied = { '1_a': 'A' }

  t.regex(plan(t, files, applied).refusal, /2_copy.go is numbered.*confirmedMigrations/)
  t.is(plan(t, files, applied, { kind: 'new' }).refusal, '')
  t.is(planMigrations(read(t, files, ['2_copy.go']), historyOf(applied), used).steps.length, 1)
})

test('foreign keys follow the tool, and a pragma counts only where it would for the tool', (t) => {
  const on = 'PRAGMA foreign_keys = ON;'
  const cases: [Files, boolean, string?][] = [
    [{ '1_a.sql': wipe }, false],
    [{ '1_a.up.sql': wipe }, false],
    [{ '1_a.sql': wipe }, true, 'dbmate'],
    [{ '1_a.up.sql': wipe }, true, 'dbmate'],
    [{ '000001_a.up.sql': wipe }, true],
    [{ '000001_a.up.sql': wipe }, false, 'sqlx'],
    [{ '1_a.sql': `-- migrate:up\n${on} ${wipe}` }, true],
    [{ '1_a.sql': `-- migrate:up transaction:false\n${on} ${wipe}` }, false],
    [{ '1_a.sql': `-- migrate:up transaction:false\n${wipe}; ${on}` }, true],
    [{ '1_a.sql': `-- +goose Up\n${on} ${wipe}` }, true],
    [{ '1_a.sql': `-- +goose NO TRANSACTION\n-- +goose Up\n${on} ${wipe}` }, false],
    [{ 'V1__a.sql': wipe }, true],
    [{ 'V1__a.sql': `${on} ${wipe}` }, false],
    [{ '1_a/up.sql': wipe }, false],
    [{ '20260131120000_a/up.sql': `${on} ${wipe}` }, true],
    [
      {
        '20260131120000_a/up.sql': `${on} ${wipe}`,
        '20260131120000_a/metadata.toml': 'run_in_transaction = false',
      },
      false,
    ],
  ]

  for (const [files, areOff, tool] of cases) {
    const [step] = planMigrations(read(t, files), [], { kind: 'imported', tool }).steps
    t.is(step!.ignoresKeys ?? false, areOff, JSON.stringify([files, tool]))
  }
})

test('an import skips the files that its tool has ignored, unless they are confirmed', (t) => {
  const files = {
    '1_a.sql': 'M1\n',
    '2.js': '',
    '2_b.sql': 'M2\n',
    '3-old.sql': 'X',
    '4_c.sql': 'C',
    'seed.sql': 'S',
  }
  const rows = [1, 2].map(toolRows._sqlx_migrations)
  const pendingOf = (confirmed: string[], baseline?: string): string[] => {
    const set = read(t, files, confirmed)
    const { applied, record } = planImport(set, [{ table: '_sqlx_migrations', rows }], baseline)
    return planMigrations(set, applied, { kind: 'imported', ...record }).steps.map(({ sql }) => sql)
  }

  t.deepEqual(pendingOf([]), ['C'])
  t.deepEqual(pendingOf([], '2_b'), ['C'])
  t.deepEqual(pendingOf(['seed.sql']), ['C', 'S'])
})

function importer(t: ExecutionContext) {
  const set = read(t, { '01_m.sql': 'M1\n', '02_m.sql': 'M2\n', '03_m.sql': 'M3\n' })
  return (tables: Record<string, HistoryRow[]>, baseline?: string): string[] => {
    const histories = Object.entries(tables).map(([table, rows]) => ({ table, rows }))
    return planImport(set, histories, baseline).applied.map(({ name }) => name)
  }
}

const toolRows = {
  __drizzle_migrations: (n) => ({ hash: checksumOf(`M${n}\r\n`) }),
  _prisma_migrations: (n) => ({ checksum: checksumOf(`M${n}\n`), finished_at: '1' }),
  d1_migrations: (n) => ({ name: `0${n}_m.sql` }),
  schema_migrations: (n) => ({ version: `0${n}` }),
  goose_db_version: (n) => ({ version_id: `${n}`, is_applied: '1' }),
  flyway_schema_history: (n) => ({ script: `0${n}_m.sql`, success: '1' }),
  _sqlx_migrations: (n) => ({
    checksum: createHash('sha384').update(`M${n}\n`).digest('hex'),
    success: '1',
  }),
  __diesel_schema_migrations: (n) => ({ version: `0${n}` }),
} satisfies Record<string, (n: number) => HistoryRow>

test("an import uses a tool's history only if it matches the beginning of the folder", (t) => {
  const included = importer(t)
  const { goose_db_version: goose, _prisma_migrations: prisma } = toolRows

  for (const [table, row] of Object.entries(toolRows)) {
    t.deepEqual(included({ [table]: [row(1), row(2)] }), ['01_m', '02_m'])
    t.throws(() => included({ [table]: [row(1), row(3)] }), {
      message: /lacks 02_m.sql.*--baseline/,
    })
    t.throws(() => included({ [table]: [row(1), row(9)] }), { message: /--baseline/ })
  }
  t.deepEqual(
    included({
      goose_db_version: [goose(0), goose(1), goose(2), { ...goose(2), is_applied: '0' }],
    }),
    ['01_m'],
  )
  t.throws(
    () => included({ _prisma_migrations: [prisma(1), { ...prisma(2), finished_at: null }] }),
    { message: /failed/ },
  )
})

test("an export's history outranks an older table of a tool, and an earlier baseline", (t) => {
  const included = importer(t)
  const exported = { _clustor_migrations: historyOf({ '01_m': 'M1', '02_m': 'M2' }) }
  const drizzle = (...numbers: number[]) => ({
    ...exported,
    __drizzle_migrations: numbers.map(toolRows.__drizzle_migrations),
  })

  t.deepEqual(included(drizzle(1)), ['01_m', '02_m'])
  t.deepEqual(included(exported, '01_m'), ['01_m', '02_m'])
  t.throws(() => included(drizzle(1, 2, 3)), { message: /has 03_m.sql.*--baseline/ })
  t.throws(() => included({ _clustor_migrations: historyOf({ other: 'X' }) }), {
    message: /has other.*--baseline/,
  })
})
