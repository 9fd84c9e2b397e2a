import test from 'ava'

import { CallTable } from '../../src/apply/call-table.js'
import {
  firstStatementOf,
  withoutQuoted,
  withoutQuotedText,
  withoutValues,
} from '../../src/base/sql-values.js'

test('a table has a bounded number of names, and loses no call', (t) => {
  const table = new CallTable()

  for (let number = 0; number < 500; number++) table.record('query', `q${number}`, 1)

  const summaries = table.summaries()
  t.is(summaries.length, 101)
  t.like(summaries[0], { name: '(other)', count: 400, totalMs: 400 })
})

test('many short calls add up to a share of the time', (t) => {
  const table = new CallTable()

  for (let count = 0; count < 120; count++) table.record('command', 'remove', 90)
  table.record('command', 'add', 95)

  const [first, second] = table.summaries()
  t.like(first, { name: 'remove', longestMs: 90 })
  t.true(first!.recentShare > 0.5 && second!.recentShare < 0.01)
})

for (const [sql, expected] of [
  ["SELECT 'it''s', x'00ff', -1.5e+3, .5, 0xFF, 1_000", 'SELECT ?, ?, -?, ?, ?, ?'],
  [
    'SELECT t1.a2, "b \' 3", [c 4], ?1, :n5 FROM t1',
    'SELECT t1.a2, "b \' 3", [c 4], ?1, :n5 FROM t1',
  ],
  ["SELECT a -- ann's\n/* 7 */ FROM t WHERE b = '--'", 'SELECT a FROM t WHERE b = ?'],
  [
    'INSERT INTO "t" ("a") VALUES ("this or that") RETURNING "a"',
    'INSERT INTO "t" ("a") VALUES (?) RETURNING "a"',
  ],
  ['UPDATE t SET "a" = "text" WHERE "b" = "t"."c"', 'UPDATE t SET "a" = ? WHERE "b" = "t"."c"'],
  ["SELECT 'unclosed secret", 'SELECT ?'],
  ['PRAGMA key("secret")', 'PRAGMA key(?)'],
  ['PRAGMA key = secret', 'PRAGMA key = ?'],
  ['WITH unused AS (SELECT "secret") SELECT a', 'WITH unused AS (SELECT ?) SELECT a'],
  ['ALTER TABLE t ADD a DEFAULT secret', 'ALTER TABLE t ADD a DEFAULT ?'],
  ['INSERT INTO t DEFAULT VALUES', 'INSERT INTO t DEFAULT VALUES'],
  ['SELECT [a\u001b\u0007b]', 'SELECT [a b]'],
] as const) {
  test(`SQL loses its values: ${expected}`, (t) => {
    t.is(withoutValues(sql), expected)
  })
}

test('a message loses what it quotes', (t) => {
  t.is(withoutQuoted("bad JSON path: 'it's secret'"), 'bad JSON path: ?')
  t.is(withoutQuoted('no such table: a\u001bb'), 'no such table: a b')
})

test('a word in double quotes stays only where it cannot be a string', (t) => {
  const texts = {
    'SELECT "x", "t"."c" FROM "t" JOIN "u"': 'SELECT ?, "t"."c" FROM "t" JOIN "u"',
    'SELECT a IS DISTINCT FROM "x"': 'SELECT a IS DISTINCT FROM ?',
    'SELECT [a"], "x""y"': 'SELECT [a"], ?',
    'VACUUM main INTO "x"': 'VACUUM main INTO ?',
  }
  for (const [sql, shown] of Object.entries(texts)) t.is(withoutQuotedText(sql), shown)
})

test('the first statement ends at a semicolon outside quotes and comments, or at a null character', (t) => {
  t.is(firstStatementOf("/* ; */ ; SELECT ';' -- ;\n; rest"), "/* ; */ ; SELECT ';' -- ;\n")
  t.is(firstStatementOf('SELECT a\0rest'), 'SELECT a')
})
