import { readFileSync } from 'node:fs'
import { isDeepStrictEqual } from 'node:util'
import { tests } from '@bufbuild/cel-spec/testdata/conformance.js'
import { UnsignedInt } from '@marcbachmann/cel-js/evaluator'
import test from 'ava'
import { Expressions } from '../../language/cel.js'
import { packageFolder } from '../support/run.js'

// As the command does; only a process can set it, not a thread.
process.env['TZ'] = 'UTC'

/** A value in the JSON form of protocol buffers: one field, whose name is its type. */
type Value = Readonly<Record<string, unknown>>

interface Case {
  readonly name: string
  readonly expr: string
  readonly value?: Value
  readonly evalError?: unknown
  readonly bindings?: Readonly<Record<string, { readonly value: Value }>>
}

/** The language itself. The other suites are of extensions and of protocol buffers, and events are JSON. */
const core =
  /^(basic|comparisons|conversions|fields|fp_math|integer_math|lists|logic|macros|parse|plumbing|string|timestamps)$/
const needsMessages = /TestAllTypes|google\.protobuf\.\w+\{|objectValue/

const cases = (tests.suites ?? [])
  .filter(({ name }) => core.test(name))
  .flatMap(({ name, suites = [] }) =>
    suites.map((section) => ({ ...section, name: `${name}/${section.name}` })),
  )
  .flatMap(({ name, tests = [] }) =>
    tests.map(({ original }) => ({ ...(original as unknown as Case), section: name })),
  )
  .filter((each) => !needsMessages.test(JSON.stringify(each)))

test('rules pass at least 88 % of the core conformance cases of CEL, and the docs list the misses', (t) => {
  const page = readFileSync(`${packageFolder}docs/cel.md`, 'utf8')

  const misses = cases.filter((each) => !passes(each))

  const rows = [...new Set(misses.map(({ section }) => section))].map((section) => {
    const names = misses.filter((each) => each.section === section).map(({ name }) => name)
    return `| ${section} | ${names.join(', ')} |`
  })
  const summary = `${cases.length - misses.length} of ${cases.length}`
  t.log(summary)
  t.true(misses.length <= 0.12 * cases.length)
  t.deepEqual(page.match(/^\| \w+\/\w+ \|.*$/gm)?.slice(), rows)
  t.true(page.includes(summary))
})

/** A rule has no variables but its own, so those of a case are bound to fields of the payload. */
function passes({ expr, value = { boolValue: true }, evalError, bindings = {} }: Case): boolean {
  const bound = Object.entries(bindings)
  const source = bound.reduce(
    (inner, [name]) => `cel.bind(${name}, payload["${name}"], ${inner})`,
    expr,
  )
  const payload = Object.fromEntries(bound.map(([name, binding]) => [name, decode(binding.value)]))
  const result = attempt(source, payload)
  if (evalError !== undefined) return result === undefined
  return isDeepStrictEqual(comparable(result), comparable(decode(value)))
}

function attempt(source: string, payload: object): unknown {
  try {
    return new Expressions([]).compile(source).attempt({ payload })
  } catch {
    return undefined
  }
}

const decoders: Readonly<Record<string, (content: never) => unknown>> = {
  nullValue: () => null,
  int64Value: BigInt,
  uint64Value: (text: string) => new UnsignedInt(BigInt(text)),
  doubleValue: Number,
  bytesValue: (text: string) => new Uint8Array(Buffer.from(text, 'base64')),
  typeValue: (name: string) => `Type<${name}>`,
  listValue: ({ values = [] }: { values?: Value[] }) => values.map(decode),
  mapValue: ({ entries = [] }: { entries?: { key: Value; value: Value }[] }) =>
    new Map(entries.map(({ key, value }) => [decode(key), decode(value)])),
}

function decode(value: Value): unknown {
  const [type = '', content] = Object.entries(value)[0] ?? []
  const decoder = decoders[type]
  return decoder === undefined ? content : decoder(content as never)
}

/** The library's classes keep their values private, where a deep comparison does not look. */
function comparable(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value
  if (value instanceof UnsignedInt) return { uint: value.value }
  if (value instanceof Uint8Array) return { bytes: [...value] }
  if (Array.isArray(value)) return value.map(comparable)
  if (value instanceof Map) return comparable(Object.fromEntries(value))
  if (Symbol.toStringTag in value) return value[Symbol.toStringTag]
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, comparable(item)]))
}
