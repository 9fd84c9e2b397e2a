import { CratonError } from './errors.js'
import { Recent } from './recent.js'

/** The names of an object as it has them, and its members in canonical order, each with the text before its value. */
interface Layout {
  readonly names: readonly string[]
  readonly members: readonly { readonly name: string; readonly prefix: string }[]
}

/** By their last name. Events of one type have the same names, and sorting and quoting them is most of the work. */
const layouts = new Recent<string, Layout>(256)
const layoutCharactersMax = 1024

/** Parsers recurse, and one event that is too deep for PostgreSQL's would stop all tables of its tenant. */
const depthMax = 128
/** Anything but what stands for itself in a string of JSON. */
const special = /[^ !#-[\]-\ud7ff]/

/** Parsed JSON in the form of RFC 8785. @throws invalid_request for what has none. */
export function canonicalJson(value: unknown, depth = 0): string {
  if (typeof value === 'string') return quote(value)
  if (typeof value === 'number' && !Number.isFinite(value))
    throw invalid('a number that a double cannot hold; send it as a string')
  if (typeof value !== 'object' || value === null) return String(value)
  if (depth === depthMax) throw invalid(`more than ${depthMax} levels of nesting`)
  if (Array.isArray(value)) return `[${value.map((item) => canonicalJson(item, depth + 1)).join()}]`
  let members = ''
  for (const { name, prefix } of layoutOf(Object.keys(value)).members)
    members += prefix + canonicalJson((value as Record<string, unknown>)[name], depth + 1)
  return `{${members}}`
}

function layoutOf(names: readonly string[]): Layout {
  const last = names.at(-1) ?? ''
  const known = layouts.get(last)
  if (known?.names.length === names.length && known.names.every((name, at) => name === names[at]))
    return known
  const members = [...names]
    .sort()
    .map((name, at) => ({ name, prefix: `${at === 0 ? '' : ','}${quote(name)}:` }))
  const layout = { names, members }
  const characters = members.reduce((sum, { prefix }) => sum + prefix.length, 0)
  return characters > layoutCharactersMax ? layout : layouts.set(last, layout)
}

function quote(text: string): string {
  if (!special.test(text)) return `"${text}"`
  if (/\p{Surrogate}/u.test(text))
    throw invalid('half of a surrogate pair, which is not valid Unicode')
  return JSON.stringify(text)
}

const invalid = (what: string): CratonError =>
  new CratonError('invalid_request', `an event has ${what}`)
