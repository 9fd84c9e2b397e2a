/** Rewrites the double-quoted strings of a file's schema, by building that schema in an empty database. */
import { messageOf } from '../../base/errors.js'
import type { SqliteConnection } from '../../sqlite/driver/connection.js'
import { quoteName, quoteText } from '../../sqlite/driver/sql-statements.js'
import type { SchemaObject } from './file-schema.js'
import { requote } from './requote.js'
import type { Requoted } from './requote.js'
import { columnOf, declareUnknownFunctions, loadDriver } from './sqlite-file.js'

export interface StandardSchema {
  readonly schema: readonly SchemaObject[]
  readonly warnings: readonly string[]
}

/** The same schema in SQL that every driver accepts. @param source the file's connection. */
export function standardSchemaOf(
  source: SqliteConnection,
  schema: readonly SchemaObject[],
): StandardSchema {
  if (!schema.some(hasDoubleQuotes)) return { schema, warnings: [] }
  using scratch = new ScratchSchema(source)
  const results = scratch.build(schema)
  const warnings = [...results].flatMap(([object, { sql, error }]) => {
    const subject = `the ${object.type} ${object.name}`
    if (error !== null && hasDoubleQuotes(object))
      return `${subject} could not be checked for text in double quotes (${error}); if it has any, create it again with single quotes`
    if (sql === object.sql) return []
    return `${subject} has text in double quotes, and is imported with single quotes; the application's own SQL needs them too`
  })
  return {
    schema: schema.map((object) => ({ ...object, sql: results.get(object)?.sql ?? object.sql })),
    warnings,
  }
}

const hasDoubleQuotes = ({ sql }: SchemaObject): boolean => sql.includes('"')

class ScratchSchema implements Disposable {
  readonly #connection = new (loadDriver().Database)(':memory:')
  readonly #results = new Map<SchemaObject, Requoted>()

  constructor(source: SqliteConnection) {
    this.#connection.exec('PRAGMA foreign_keys = OFF')
    declareUnknownFunctions(source, this.#connection)
  }

  build(schema: readonly SchemaObject[]): ReadonlyMap<SchemaObject, Requoted> {
    const objects = (type: SchemaObject['type']): SchemaObject[] =>
      schema.filter((each) => each.type === type)
    for (const object of objects('table')) this.#add(object)
    // This fails for one that needs an extension, which the objects that use it then report.
    for (const { sql } of [...objects('virtual'), ...objects('shadow')])
      failureOf(() => this.#connection.exec(sql))
    for (const object of objects('index')) this.#add(object)
    this.#addViews(objects('view'))
    // No trigger is kept, so that an error belongs to the one that is being compiled.
    for (const object of objects('trigger')) this.#requote(object)
    return this.#results
  }

  [Symbol.dispose](): void {
    this.#connection.close()
  }

  /** A view may use one that was created after it. */
  #addViews(views: readonly SchemaObject[]): void {
    const failed: SchemaObject[] = []
    for (const view of views) {
      if (this.#add(view)) this.#makeWritable(view.name)
      else failed.push(view)
    }
    if (failed.length < views.length) this.#addViews(failed)
  }

  #makeWritable(view: string): void {
    for (const event of ['INSERT', 'UPDATE', 'DELETE']) {
      const trigger = quoteName(`_clustor ${event} ${view}`)
      this.#connection.exec(
        `CREATE TRIGGER ${trigger} INSTEAD OF ${event} ON ${quoteName(view)} BEGIN SELECT 1; END`,
      )
    }
  }

  /** @returns whether the object could be created. */
  #add(object: SchemaObject): boolean {
    const { sql, error } = this.#requote(object)
    if (error === null) this.#connection.exec(sql)
    return error === null
  }

  #requote(object: SchemaObject): Requoted {
    const errorOf = (sql: string): string | null => failureOf(() => this.#compile(object, sql))
    let result = requote(object.sql, errorOf)
    // An index takes a term in single quotes for the name of a column, unless it is part of an expression.
    if (result.error !== null && object.type === 'index')
      result = requote(object.sql, errorOf, (value) => `+${quoteText(value)}`)
    this.#results.set(object, result)
    return result
  }

  /** SQLite resolves the names in a view or a trigger only when a statement uses it. */
  #compile({ type, name, tableName }: SchemaObject, sql: string): void {
    const creation = this.#connection.prepare(sql)
    if (type !== 'view' && type !== 'trigger') return
    creation.run()
    try {
      const uses =
        type === 'view' ? [`SELECT * FROM ${quoteName(name)}`] : this.#writesTo(tableName)
      for (const use of uses) this.#connection.prepare(use)
    } finally {
      this.#connection.exec(`DROP ${type} ${quoteName(name)}`)
    }
  }

  #writesTo(table: string): string[] {
    const columns = columnOf(this.#connection, 'SELECT name FROM pragma_table_info(?)', table)
    const assignments = columns.map((column) => `${quoteName(String(column))} = NULL`)
    return [
      `INSERT INTO ${quoteName(table)} DEFAULT VALUES`,
      `UPDATE ${quoteName(table)} SET ${assignments.join(', ')}`,
      `DELETE FROM ${quoteName(table)}`,
    ]
  }
}

function failureOf(run: () => unknown): string | null {
  try {
    run()
    return null
  } catch (error) {
    return messageOf(error)
  }
}
