import type { ASTNode, Environment, TypeCheckResult } from '@marcbachmann/cel-js'
import { Duration, UnsignedInt } from '@marcbachmann/cel-js/evaluator'
import { nodes } from './analysis.js'
import { boundedDuration, boundedItems, library, linearMatches } from './cel-library.js'
import type { Dialect } from './dialect.js'
import { compilePattern } from './pattern.js'
import type { Quick } from './quick.js'
import { compileQuick, unsure } from './quick.js'
import { offsetOf, withTimeZones, zonedAccessors, zonedName } from './time-zones.js'

/** What expressions see: the variables of the library, and the aliases of the bundle. */
export type Scope = object

/** A query that an expression names: `alias["query"]`, and where. */
export interface MetricReference {
  readonly alias: string
  readonly query: string
  readonly offset: number
}

/** An expression that passed the type checker. */
export interface Expression {
  readonly source: string
  readonly ast: ASTNode
  /** Its type, such as `bool`; `dyn` when only an event can tell. */
  readonly type: string
  readonly references: readonly MetricReference[]
  /** @throws when it has no value for this event, such as for a missing field. */
  readonly evaluate: (scope: Scope) => unknown
  /** The same for every event: quicker, and undefined when it has no value. */
  readonly attempt: (scope: Scope) => unknown
}

/** An expression that is none, with the place in its text. */
export class ExpressionError extends Error {
  readonly offset: number

  constructor(message: string, offset: number) {
    super(message)
    this.name = 'ExpressionError'
    this.offset = offset
  }
}

const zonedLibrary = withTimeZones(library.clone())

/** The language of one bundle: CEL with the event, its labels, and the aliases of its queries. */
export class Expressions {
  readonly #environment: Environment
  readonly #aliases: ReadonlySet<string>
  readonly #dialect: Dialect

  constructor(aliases: readonly string[], dialect: Dialect = { legacy: false }) {
    this.#dialect = dialect
    this.#aliases = new Set(aliases)
    this.#environment = (dialect.legacy ? library : zonedLibrary).clone()
    for (const alias of aliases) this.#environment.registerVariable(alias, 'map<string, Metric>')
  }

  /** The same language with the variable `steps`, for a sequence that names its steps. */
  withSteps(): Expressions {
    const expressions = new Expressions([...this.#aliases], this.#dialect)
    expressions.#environment.registerVariable('steps', 'map<string, dyn>')
    return expressions
  }

  /** @throws ExpressionError naming what is wrong and where. */
  compile(source: string): Expression {
    try {
      const written = this.#environment.parse(source)
      const { ast } = written
      assertNotNested(ast)
      const checked = written.check()
      if (!checked.valid) throw failure(checked)
      const parsed = this.#environment.parse(withBounds(source, ast, this.#dialect))
      const references = this.#references(ast)
      return {
        source,
        ast,
        type: checked.type ?? 'dyn',
        references,
        evaluate: parsed,
        attempt: quickly(compileQuick(ast), parsed),
      }
    } catch (error) {
      if (error instanceof ExpressionError) throw error
      const { range } = error as { range?: { start: number } }
      throw new ExpressionError(summary(error), range?.start ?? 0)
    }
  }

  #references(ast: ASTNode): MetricReference[] {
    const found: MetricReference[] = []
    for (const node of nodes(ast)) {
      if (node.op !== '[]' && node.op !== '.') continue
      const [target, key] = node.args as [ASTNode, ASTNode | string]
      if (target.op !== 'id' || !this.#aliases.has(target.args)) continue
      const query = typeof key === 'string' ? key : key.op === 'value' ? key.args : null
      if (typeof query !== 'string') {
        throw new ExpressionError('name the query in quotes, as in short["denied"]', target.start)
      }
      found.push({ alias: target.args, query, offset: target.start })
    }
    return found
  }
}

/** The quick way where there is one, and the evaluator when it is unsure. */
function quickly(quick: Quick | null, evaluate: Expression['evaluate']): Expression['attempt'] {
  return (scope) => {
    const value = quick === null ? unsure : quick(scope)
    if (value !== unsure) return value
    try {
      return evaluate(scope)
    } catch {
      return undefined
    }
  }
}

function failure(checked: TypeCheckResult): ExpressionError {
  return new ExpressionError(summary(checked.error), checked.error?.range?.start ?? 0)
}

/** The library's messages show the source below an empty line; the first line says what is wrong. */
function summary(error: unknown): string {
  const text = error instanceof Error ? error.message : String(error)
  return text.split('\n')[0] ?? text
}

const macros: ReadonlySet<unknown> = new Set(['all', 'exists', 'exists_one', 'filter', 'map'])

/** What a macro computes for each item; nothing for any other node. */
const macroBody = ({ op, args }: ASTNode): ASTNode[] =>
  op === 'rcall' && macros.has(args[0]) ? [...nodes(args[2])] : []

/** A macro inside a macro takes the square of the list's length: with one event a sender could stop the engine. */
function assertNotNested(ast: ASTNode): void {
  for (const node of nodes(ast)) {
    if (macroBody(node).every((inner) => macroBody(inner).length === 0)) continue
    throw new ExpressionError('all, exists, filter and map cannot stand in one another', node.start)
  }
}

/** The name of a call, and what is called in its place. */
interface Replacement {
  readonly offset: number
  readonly name: string
  readonly by: string
}

/** Rewrites the calls whose time a sender could make grow faster than the event. The library lets nobody replace its functions. */
function withBounds(source: string, ast: ASTNode, { legacy }: Dialect): string {
  return [...nodes(ast)]
    .flatMap((node) => replacementOf(node, source) ?? (legacy ? [] : zonedCall(node, source)))
    .sort((a, b) => b.offset - a.offset)
    .reduce(
      (text, { offset, name, by }) => text.slice(0, offset) + by + text.slice(offset + name.length),
      source,
    )
}

const eventVariables: ReadonlySet<unknown> = new Set([
  'payload',
  'headers',
  'labels',
  'partition_key',
])

function replacementOf(node: ASTNode, source: string): Replacement | null {
  if (node.op === 'call' && node.args[0] === 'duration') {
    return { offset: nameAfter(source, node.start), name: 'duration', by: boundedDuration }
  }
  if (node.op !== 'rcall') return null
  const [name, receiver, [first]] = node.args
  const offset = nameAfter(source, receiver.end)
  if (name === 'matches') {
    // A pattern that is none would make the rule never match.
    if (first?.op === 'value' && typeof first.args === 'string') compilePattern(first.args)
    return { offset, name, by: linearMatches }
  }
  const readsEvent = macroBody(node).some(({ op, args }) => op === 'id' && eventVariables.has(args))
  return readsEvent ? { offset, name, by: `${boundedItems}().${name}` } : null
}

/** The library's accessors of a timestamp take only named zones. */
function zonedCall({ op, args }: ASTNode, source: string): Replacement[] {
  if (op !== 'rcall' || !zonedAccessors.includes(args[0])) return []
  const [name, receiver, [zone]] = args
  if (zone === undefined) return []
  // A malformed offset would make the rule never match.
  if (zone.op === 'value' && typeof zone.args === 'string') offsetOf(zone.args)
  return [{ offset: nameAfter(source, receiver.end), name, by: zonedName(name) }]
}

/** Where the next name begins, behind punctuation and comments. */
const nameAfter = (source: string, offset: number): number =>
  offset + (/^(?:[\s().]|\/\/.*)*/.exec(source.slice(offset))?.[0].length ?? 0)

/** Turns a value of CEL into one that JSON can hold: whole numbers are bigints there. */
export function toPlain(value: unknown): unknown {
  if (typeof value === 'bigint' || value instanceof UnsignedInt) return Number(value)
  if (value instanceof Duration) return value.toString()
  if (value instanceof Uint8Array) return Buffer.from(value).toString('base64')
  if (value instanceof Date) return value.toJSON()
  if (Array.isArray(value)) return value.map(toPlain)
  if (value instanceof Map) return toPlain(Object.fromEntries(value))
  if (typeof value !== 'object' || value === null) return value
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, toPlain(item)]))
}
