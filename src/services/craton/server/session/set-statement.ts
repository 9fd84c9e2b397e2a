import type { ClientStatement } from '../../sql/client-statement.js'
import { nameOf, syntaxError } from '../../sql/client-statement.js'
import { unsupported } from '../../sql/frames.js'
import type { Token } from '../../sql/tokens.js'
import { is } from '../../sql/tokens.js'
import { readIsolation } from './transaction.js'

/** What a SET or RESET asks for. */
export type Assignment =
  | { readonly kind: 'isolation' | 'default-isolation'; readonly level: string | undefined }
  | { readonly kind: 'all' }
  | {
      readonly kind: 'one'
      readonly name: string
      readonly isLocal: boolean
      /** null: back to the value that the session began with. */
      readonly value: Token | null
    }

/** Settings that have a syntax of their own. */
const phrases = new Map([
  ['time zone', 'timezone'],
  ['names', 'client_encoding'],
  ['schema', 'search_path'],
  ['xml option', 'xmloption'],
  ['session authorization', 'session_authorization'],
  ['role', 'role'],
])

export function readAssignment({ command, tokens }: ClientStatement): Assignment {
  const startsWith = (at: number, phrase: string): boolean =>
    phrase.split(' ').every((word, offset) => is(tokens[at + offset], word))
  if (startsWith(1, 'session characteristics as transaction'))
    return { kind: 'default-isolation', level: readIsolation(tokens.slice(5)) }
  if (command === 'reset' && startsWith(1, 'all')) return { kind: 'all' }
  const isLocal = startsWith(1, 'local')
  let at = isLocal || (startsWith(1, 'session') && !startsWith(2, 'authorization')) ? 2 : 1
  if (startsWith(at, 'transaction snapshot'))
    throw unsupported(
      'snapshots cannot be shared between sessions; use AS OF POSITION, or pg_dump without --jobs',
    )
  if (startsWith(at, 'transaction'))
    return { kind: 'isolation', level: readIsolation(tokens.slice(at + 1)) }
  const [phrase, special] =
    [...phrases].find(([words]) => startsWith(at, words) && !is(tokens[at + 1], '.')) ?? []
  let name = special ?? nameOf(tokens[at])
  for (at += phrase?.split(' ').length ?? 1; is(tokens[at], '.'); at += 2)
    name += `.${nameOf(tokens[at + 1])}`
  if (is(tokens[at], 'to') || is(tokens[at], '=')) at += 1
  const value = tokens[at]
  if ((value === undefined) !== (command === 'reset')) throw syntaxError(value)
  const isDefault = is(value, 'default') || (special === 'timezone' && is(value, 'local'))
  return {
    kind: 'one',
    name: name.toLowerCase(),
    isLocal,
    value: isDefault ? null : (value ?? null),
  }
}

/** The settings among a client's startup parameters, with those in `options`, which has the form `-c name=value --name=value`. */
export function startupSettings(parameters: ReadonlyMap<string, string>): [string, string][] {
  const words = (parameters.get('options') ?? '').match(/(?:\\.|[^\s\\])+/g) ?? []
  const options = words
    .filter((word) => word !== '-c')
    .map((word): [string, string] => {
      const [, name, value = ''] =
        /^(?:--|-c)?(\w[^=]*)=(.*)$/.exec(word.replace(/\\(.)/g, '$1')) ?? []
      if (name === undefined)
        throw unsupported(`the connection option "${word}" is not of the form -c name=value`)
      return [name.replaceAll('-', '_'), value]
    })
  const named = [...parameters].filter(([name]) => !/^(user|database|options|_pq_\..*)$/.test(name))
  return [...options, ...named].map(([name, value]) => [name.toLowerCase(), value])
}
