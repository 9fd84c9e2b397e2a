/** Reads the YAML of the configuration and of app.yaml, and finds the values that do not arrive as they were written. */
import { isScalar, parseDocument, visit } from 'yaml'
import type { Document, Scalar } from 'yaml'

/** Tells whether a value is used as text. A warning does not show a `secret`. */
export type UsageOf = (path: readonly string[], value: unknown) => 'text' | 'secret' | 'other'

/** Windows PowerShell writes UTF-16 with a byte order mark. */
export function decodeYaml(bytes: Buffer): string {
  const encoding = { fffe: 'utf-16le', feff: 'utf-16be' }[bytes.toString('hex', 0, 2)]
  return new TextDecoder(encoding).decode(bytes)
}

/** YAML 1.2, with the merge key `<<` of YAML 1.1. */
export const parseYaml = (text: string): Document => parseDocument(text, { merge: true })

/** Returns the data of a document, and prints its warnings. @throws the document's first error. */
export function valueOf(document: Document, file: string, usageOf: UsageOf): unknown {
  const [error] = document.errors
  if (error !== undefined) throw error
  for (const warning of conversionWarnings(document, usageOf))
    console.error(`warning: ${file}: ${warning}`)
  return document.toJS()
}

/** Names each key and each text that YAML changes, such as `01234`, which it reads as the number 1234. */
function conversionWarnings(document: Document, usageOf: UsageOf): string[] {
  const warnings = document.warnings.map(({ code, linePos, message }) =>
    code === 'TAG_RESOLVE_FAILED'
      ? `line ${linePos?.[0].line}: a word that begins with ! is a YAML tag, and is dropped; put the value in quotes`
      : message,
  )
  const asWritten = document.clone()
  visit(asWritten, {
    Pair(_, { key }) {
      if (isScalar(key) && isConverted(key))
        warnings.push(`the key ${key.source} is read as ${String(key.value)}; put it in quotes`)
    },
    Scalar(position, scalar) {
      if (position !== 'key' && isConverted(scalar)) scalar.value = scalar.source
    },
  })
  // Comparing the results covers the values that aliases and merge keys bring in.
  const compare = (read: unknown, written: unknown, path: readonly string[]): void => {
    const usage = usageOf(path, read)
    if (usage !== 'other') {
      const change = describeChange(read, written, usage)
      if (change !== null) warnings.push(`${path.join('.')} ${change}`)
    } else if (typeof read === 'object' && read !== null) {
      for (const [key, value] of Object.entries(read))
        compare(value, (written as Record<string, unknown>)[key], [...path, key])
    }
  }
  compare(document.toJS(), asWritten.toJS(), [])
  return warnings
}

export const isMergeKey = (key: unknown): boolean => isScalar(key) && typeof key.value === 'symbol'

const isConverted = ({ value, source }: Scalar): boolean =>
  (value === null || typeof value === 'number' || typeof value === 'boolean') &&
  String(value) !== source

function describeChange(read: unknown, written: unknown, usage: 'text' | 'secret'): string | null {
  const text = String(read)
  if (text.includes('\uFFFD')) return 'has characters that are not UTF-8; save the file as UTF-8'
  if (typeof written !== 'object' && read === written) return null
  if (usage === 'secret') return 'is not read as it is written; put it in quotes'
  const isEmpty = written === null || written === ''
  const original = typeof written === 'string' ? `written as ${written}` : 'a list or a map'
  return `is ${isEmpty ? 'empty' : original}, and is read as "${text}"; put it in quotes`
}
