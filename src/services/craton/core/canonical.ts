import { CratonError } from './errors.js'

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
  for (const name of Object.keys(value).sort()) {
    const member = canonicalJson((value as Record<string, unknown>)[name], depth + 1)
    members += `${members === '' ? '' : ','}${quote(name)}:${member}`
  }
  return `{${members}}`
}

function quote(text: string): string {
  if (!special.test(text)) return `"${text}"`
  if (/\p{Surrogate}/u.test(text))
    throw invalid('half of a surrogate pair, which is not valid Unicode')
  return JSON.stringify(text)
}

const invalid = (what: string): CratonError =>
  new CratonError('invalid_request', `an event has ${what}`)
