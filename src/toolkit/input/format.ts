/** Chooses the format of a file from its name and its first lines. */
import type { Chunks } from './decode.js'
import { peek } from './decode.js'
import type { Format } from './options.js'

/** What a command makes of records: it stores their bytes, sends their text, or reads their fields. */
export type Use = 'bytes' | 'text' | 'fields'

export interface Layout {
  readonly format: Format
  readonly lineEnds: 'any' | 'lf'
  readonly chunks: Chunks
}

interface Hints {
  readonly name: string
  readonly format: Format | undefined
  readonly use: Use
  readonly recordBytesMax: number
}

/** A file with a CR and without an LF in so many bytes has CR line ends. */
const headBytes = 64 * 1024

export async function detectLayout(source: Chunks, hints: Hints): Promise<Layout> {
  if (hints.use === 'bytes') return detectStoredLayout(source, hints)
  if (hints.use === 'text' || hints.format !== undefined)
    return { format: hints.format ?? 'plain', lineEnds: 'any', chunks: source }
  const { head, chunks } = await peek(source, (bytes) => {
    const text = bytes.toString('latin1')
    return /^\s*\[\s*\{/.test(text) || hasFirstLine(text) || bytes.length > headBytes
  })
  return { format: sniff(head.toString('latin1'), hints.name), lineEnds: 'any', chunks }
}

/** Where bytes are stored, the name decides the format, and a lone CR is data unless it ends the first line. */
async function detectStoredLayout(source: Chunks, hints: Hints): Promise<Layout> {
  const { recordBytesMax } = hints
  const named = hints.format ?? formatOfName(hints.name) ?? 'plain'
  // Whether a line is an array of its own is known only at its end.
  const headBytesMax = named === 'ndjson' ? recordBytesMax : headBytes
  const { head, chunks } = await peek(source, (bytes) => {
    if (bytes.length > headBytesMax) return true
    return named === 'plain' ? bytes.includes(10) : hasFirstLine(bytes.toString('latin1'))
  })
  const text = head.toString('latin1')
  const isDocument =
    hints.format === undefined &&
    named === 'ndjson' &&
    startsDocument(text) &&
    !isLineJson(text, recordBytesMax)
  // A log may redraw its first line with CR.
  const hasCrEnds =
    named === 'plain'
      ? /^[^\n]*$/.test(text.slice(0, headBytes)) && text.slice(0, headBytes).includes('\r')
      : /^[^\r\n]*\r+[^\r\n]/.test(text)
  return { format: isDocument ? 'json' : named, lineEnds: hasCrEnds ? 'any' : 'lf', chunks }
}

/** An opening bracket alone does not show what follows, and a CR does not show whether an LF does. */
const hasFirstLine = (head: string): boolean =>
  /\n|\r[^\r]/.test(head.trimStart()) && !/^[[{]?$/.test(head.trim())

function formatOfName(name: string): Format | undefined {
  if (/\.(ndjson|jsonl|json)(\.gz)?$/i.test(name)) return 'ndjson'
  return /\.csv(\.gz)?$/i.test(name) ? 'csv' : undefined
}

function sniff(head: string, name: string): Format {
  if (/^\s*\[\s*([{\]]|$)/.test(head) || startsIndentedObject(head)) return 'json'
  const named = formatOfName(name)
  if (named === 'ndjson' || /^\s*\{/.test(head)) return 'ndjson'
  if (/\.tsv(\.gz)?$/i.test(name)) return 'tsv'
  // The first line of NDJSON may be damaged, and have commas.
  return (
    named ?? (/^[^\r\n]*[,;\t|]/.test(head.trimStart()) && !/^\{"/m.test(head) ? 'csv' : 'ndjson')
  )
}

const startsIndentedObject = (head: string): boolean => /^\s*\{[ \t]*[\r\n]+[ \t]+"/.test(head)

const startsDocument = (head: string): boolean =>
  /^\s*\[\s*([{["\d\]-]|$)/.test(head) || startsIndentedObject(head)

/** Whether the first line is a record of NDJSON. */
function isLineJson(head: string, recordBytesMax: number): boolean {
  const [line = ''] = head.trimStart().split(/[\r\n]/, 1)
  try {
    JSON.parse(line)
    return line.length <= recordBytesMax
  } catch {
    return false
  }
}
