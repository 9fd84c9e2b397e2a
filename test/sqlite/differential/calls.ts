/** Random calls of a library. Few names and values are used, so that many calls collide or fail. */
import type { SqlValue } from '../../../src/database/statements/steps.js'
import type { SqliteConnection } from '../../../src/sqlite.js'
import { hasBuiltInDriver } from '../fixtures/driver.js'

export interface Sql {
  readonly sql: string
  readonly values?: readonly SqlValue[]
}

/** A batch is a transaction, unless one is open. A batch and a script stop at their first error. */
export interface Call {
  readonly kind: 'execute' | 'batch' | 'script'
  readonly statements: readonly Sql[]
}

export const schemaOf = ({ hasDeferredKeys }: { readonly hasDeferredKeys: boolean }): string[] => [
  'CREATE TABLE parent (id INTEGER PRIMARY KEY, v UNIQUE, n INTEGER NOT NULL DEFAULT 0 CHECK (n < 9))',
  'CREATE TABLE child (id INTEGER PRIMARY KEY AUTOINCREMENT, parent REFERENCES parent ON DELETE CASCADE)',
  `CREATE TABLE late (parent REFERENCES parent${hasDeferredKeys ? ' DEFERRABLE INITIALLY DEFERRED' : ''})`,
  'CREATE TABLE typed (k TEXT PRIMARY KEY, n INTEGER) STRICT, WITHOUT ROWID',
  'CREATE TABLE audit (note, rollback)',
  'CREATE VIRTUAL TABLE texts USING fts5(body)',
  'CREATE TRIGGER removed AFTER DELETE ON parent BEGIN INSERT INTO audit VALUES (old.id, 0); END',
  `CREATE TRIGGER guarded BEFORE INSERT ON audit BEGIN
    SELECT RAISE(ROLLBACK, 'seven') WHERE new.rollback = 7; SELECT RAISE(FAIL, 'six') WHERE new.rollback = 6; END`,
  "INSERT INTO parent (id, v) VALUES (1, 'a'), (2, 'B')",
  'INSERT INTO child (parent) VALUES (1), (2)',
  'ANALYZE child',
]

/** Adds `run(sql)`, which runs a statement and returns 1. With better-sqlite3, whose functions cannot run SQL, it only returns 1. */
export function withFunctions(connection: SqliteConnection): SqliteConnection {
  connection.function('run', { deterministic: false, varargs: false }, (sql: string) => {
    if (hasBuiltInDriver) connection.exec(sql)
    return 1n
  })
  return connection
}

export const listStatistics = 'SELECT * FROM sqlite_stat1 ORDER BY tbl, idx'

const values: readonly SqlValue[] = [
  null,
  1n,
  2n ** 62n,
  -0.5,
  2,
  'a',
  'B',
  'é😀',
  Buffer.of(0, 255),
]
const switches = [
  ...['foreign_keys', 'foreign_keys', 'recursive_triggers', 'case_sensitive_like', 'query_only'],
  ...['ignore_check_constraints', 'reverse_unordered_selects', 'legacy_alter_table'],
  ...['read_uncommitted', 'defer_foreign_keys'],
]

export class CallMaker {
  readonly #random: () => number
  readonly #hasNestedSql: boolean

  /** With `hasNestedSql`, it also uses functions and virtual tables that run SQL of their own. */
  constructor(random: () => number, { hasNestedSql }: { readonly hasNestedSql: boolean }) {
    this.#hasNestedSql = hasNestedSql
    this.#random = random
  }

  next(isInTransaction: boolean): Call {
    const several = (): Sql[] => Array.from({ length: 1 + this.#below(4) }, () => this.#statement())
    const roll = this.#below(20)
    if (roll < 2) return { kind: 'batch', statements: several() }
    if (roll < 4) {
      const texts = several().filter((each) => each.values === undefined)
      const isWrapped = !isInTransaction && this.#below(2) === 0
      const statements = isWrapped ? [{ sql: 'BEGIN' }, ...texts, { sql: 'COMMIT' }] : texts
      return { kind: 'script', statements }
    }
    const statement = roll < 8 ? { sql: this.#control(isInTransaction) } : this.#statement()
    return { kind: 'execute', statements: [statement] }
  }

  #control(isInTransaction: boolean): string {
    const name = this.#pick(['s', '"S"', 't'])
    const ends = ['COMMIT', 'END', 'COMMIT TRANSACTION x', 'ROLLBACK']
    const begins = ['BEGIN', 'BEGIN IMMEDIATE', 'BEGIN TRANSACTION READONLY', 'BEGIN TRANSACTION x']
    const savepoints = ['SAVEPOINT', 'SAVEPOINT', 'RELEASE', 'ROLLBACK TO'].map(
      (verb) => `${verb} ${name}`,
    )
    const [likely, unlikely] = isInTransaction ? [ends, begins] : [begins, ends]
    return this.#pick(this.#pick([likely, likely, likely, savepoints, savepoints, unlikely]))
  }

  #statement(): Sql {
    const roll = this.#below(this.#hasNestedSql ? 30 : 21)
    if (roll > 20) return { sql: roll < 25 ? this.#functionCall() : this.#fullText() }
    if (roll === 20) return { sql: this.#analyze() }
    if (roll < 9) return this.#write()
    return { sql: roll < 15 ? this.#read() : roll < 18 ? this.#pragma() : this.#change() }
  }

  #write(): Sql {
    const [a, b, n] = [1 + this.#below(5), 1 + this.#below(5), this.#below(11)]
    const or = this.#pick([
      '',
      '',
      '',
      ...['IGNORE', 'REPLACE', 'FAIL', 'ROLLBACK'].map((how) => ` OR ${how}`),
    ])
    const returning = this.#pick(['', '', ' RETURNING *'])
    const sql = this.#pick([
      `INSERT${or} INTO parent (id, v) VALUES (${a}, ?)`,
      `INSERT${or} INTO parent (v, n) VALUES (?, ${n})`,
      `INSERT${or} INTO parent (id, n) VALUES (${a + 2}, 0), (${b}, ${n})`,
      `INSERT INTO parent (id) VALUES (${a}) ON CONFLICT DO UPDATE SET n = n + ${n}`,
      `UPDATE${or} parent SET n = n + ${n} WHERE id >= ${a}`,
      `UPDATE${or} parent SET id = ${b} WHERE id = ${a}`,
      `DELETE FROM parent WHERE id = ${a}`,
      `INSERT INTO child (parent) VALUES (${a})`,
      'INSERT INTO child (parent) VALUES (last_insert_rowid())',
      `INSERT INTO late VALUES (${a})`,
      'DELETE FROM late',
      `INSERT${or} INTO typed VALUES ('k${a}', ${n}), ('k${b}', ?)`,
      `INSERT INTO audit VALUES (changes(), ${n}), (last_insert_rowid(), ${a + 3})`,
      `WITH one AS (SELECT ${a} AS x) INSERT INTO extra (x) SELECT x FROM one`,
    ])
    return { sql: sql + returning, ...(sql.includes('?') && { values: [this.#pick(values)] }) }
  }

  #read(): string {
    return this.#pick([
      'SELECT last_insert_rowid(), changes()',
      'SELECT changes() AS c, id FROM parent WHERE id = last_insert_rowid() ORDER BY changes()',
      `SELECT * FROM ${this.#pick(['parent', 'child', 'late', 'typed', 'audit', 'extra', 'seen'])}`,
      "SELECT id FROM parent WHERE v LIKE 'b'",
      "SELECT name, sql FROM sqlite_master WHERE name NOT LIKE 'sqlite%' ORDER BY name",
      'SELECT sqlite_version(), 1e999, total_changes()',
      'SELECT sqlite_version(), 1e999',
      "SELECT json_extract('{', '$.a')",
      'SELECT abs(-9223372036854775807 - id) FROM parent',
      'SELEC 1',
    ])
  }

  #functionCall(): string {
    const id = 1 + this.#below(5)
    const call = `run('${this.#pick([
      `INSERT INTO child (parent) VALUES (${id})`,
      `UPDATE parent SET n = n + 3 WHERE id <= ${id}`,
      `INSERT INTO texts VALUES (${id})`,
      'CREATE TABLE extra (x)',
      'SELECT * FROM parent',
    ])}')`
    return this.#pick([
      `SELECT ${call}`,
      `SELECT ${call} FROM (VALUES (1), (2))`,
      `INSERT INTO audit VALUES (${call}, 0)`,
    ])
  }

  #fullText(): string {
    const [id, word] = [1 + this.#below(3), this.#pick(['tea', 'cake', 'tea cake'])]
    return this.#pick([
      `INSERT INTO texts VALUES ('${word}')`,
      `INSERT INTO texts (rowid, body) VALUES (${id}, '${word}')`,
      `UPDATE texts SET body = '${word}' WHERE rowid = ${id}`,
      `DELETE FROM texts WHERE texts MATCH '${word}'`,
      `SELECT rowid, highlight(texts, 0, '[', ']') FROM texts('${word}') ORDER BY rank, rowid`,
      'PRAGMA integrity_check(texts)',
    ])
  }

  #analyze(): string {
    return this.#pick(['ANALYZE', 'ANALYZE parent', listStatistics])
  }

  #pragma(): string {
    const name = this.#pick(switches)
    return `PRAGMA ${this.#pick([
      `${name} = ${this.#pick(['ON', 'OFF', '1', 'false'])}`,
      `${name}(${this.#below(2)})`,
      name,
      `${this.#pick(['user_version', 'main.application_id'])}${this.#pick(['', ` = ${this.#below(5) - 2}`])}`,
      this.#pick(['table_info(parent)', 'temp.table_info("parent")', "main.index_list('parent')"]),
      this.#pick([
        'foreign_key_check(child)',
        'foreign_key_list(late)',
        'cache_size = 100',
        'encoding',
      ]),
    ])}`
  }

  #change(): string {
    return this.#pick([
      'CREATE TABLE extra (x UNIQUE)',
      'CREATE TABLE IF NOT EXISTS extra (x)',
      'ALTER TABLE extra ADD y DEFAULT 3',
      'ALTER TABLE extra RENAME x TO z',
      'DROP TABLE extra',
      'CREATE UNIQUE INDEX once ON child (parent)',
      'DROP INDEX once',
      'CREATE VIEW seen AS SELECT count(*) FROM extra',
      'DROP VIEW seen',
    ])
  }

  #below(count: number): number {
    return Math.floor(this.#random() * count)
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#below(items.length)] as Item
  }
}
