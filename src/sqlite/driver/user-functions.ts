/** Finds the SQL functions that the user's `connect` adds to a connection, and the statements that call them. */
import type { SqliteConnection } from './connection.js'
import { prepareOwn } from './own-statement.js'
import { Parameters } from './parameters.js'
import { outcomeOf } from './sql-errors.js'

export type SqlFunction = (...values: unknown[]) => unknown

export interface UserFunction {
  /** In lower case. */
  readonly name: string
  /** Whether it is a scalar function without arguments that is not declared deterministic. */
  readonly mayGenerate: boolean
}

/** SQLITE_DETERMINISTIC. */
const deterministicFlag = 0x800
const addedFunctionsSql = `
  SELECT name, type = 's' AND narg = 0 AND NOT flags & ${deterministicFlag} AS mayGenerate
  FROM pragma_function_list
  WHERE name NOT IN (SELECT name FROM pragma_function_list WHERE builtin)`
/** The functions of the engine and of SQLite's bundled extensions, which SQLite does not list as built in. */
const bundledName =
  /^((_clustor|fts[35]|geopoly_|percentile|rtree)\w*|bm25|highlight|match|matchinfo|median|offsets|optimize|snippet)$/

/** Calls `open`, and wraps each JavaScript function that it registers without the option `deterministic`.
 *
 *  Neither SQLite nor a driver gives access to a function once it is registered. So the driver's method `function` is replaced for
 *  the duration of this synchronous call. @param sample is another connection of the same driver. */
export function openWrappingFunctions(
  sample: SqliteConnection,
  wrap: (name: string, implementation: SqlFunction) => SqlFunction,
  open: () => SqliteConnection,
): SqliteConnection {
  const prototype = driverPrototypeOf(sample)
  if (prototype === null) return open()
  const register = Reflect.get(prototype, 'function') as SqlFunction
  Reflect.set(prototype, 'function', function (this: unknown, name: unknown, ...rest: unknown[]) {
    const options = rest[0] as { readonly deterministic?: unknown } | null | undefined
    const wrapped = rest.map((each) => {
      if (typeof each !== 'function' || options?.deterministic === true) return each
      const wrapper = wrap(String(name).toLowerCase(), each as SqlFunction)
      // The drivers take the number of arguments from the length of the function.
      return Object.defineProperty(wrapper, 'length', { value: each.length })
    })
    return register.call(this, name, ...wrapped)
  })
  try {
    return open()
  } finally {
    Reflect.set(prototype, 'function', register)
  }
}

/** Lists the functions of JavaScript and of loaded extensions. */
export function userFunctionsOf(connection: SqliteConnection): UserFunction[] {
  return rowsUnlessRefused<{ name: string; mayGenerate: unknown }>(connection, addedFunctionsSql)
    .filter(({ name }) => !bundledName.test(name))
    .map(({ name, mayGenerate }) => ({ name, mayGenerate: Boolean(mayGenerate) }))
}

/** The names of the functions in a statement's program, which includes its defaults, views and triggers. */
export function functionsCalledBy(connection: SqliteConnection, sql: string): string[] {
  const parameters = new Parameters(sql)
  const nulls = parameters.argumentsFor(parameters.lenientValues([]))
  const explain = `EXPLAIN ${parameters.portableSql}`
  return rowsUnlessRefused<{ opcode: string; p4: string }>(connection, explain, nulls)
    .filter(({ opcode }) => opcode === 'Function' || opcode === 'AggStep')
    .map(({ p4 }) => p4.slice(0, p4.lastIndexOf('(')).toLowerCase())
}

/** A subclass may override the method, so this is the last prototype that has it. */
function driverPrototypeOf(connection: SqliteConnection): object | null {
  let found: object | null = null
  let prototype = Reflect.getPrototypeOf(connection)
  for (; prototype !== null; prototype = Reflect.getPrototypeOf(prototype))
    if (Object.hasOwn(prototype, 'function')) found = prototype
  return found
}

/** The SQL may be invalid, or the user's own authorizer may refuse it. */
function rowsUnlessRefused<Row>(
  connection: SqliteConnection,
  sql: string,
  given: readonly unknown[] = [],
): Row[] {
  try {
    return prepareOwn(connection, sql).all(...given) as Row[]
  } catch (error) {
    if (['rejection', 'failure'].includes(outcomeOf(error))) return []
    throw error
  }
}
