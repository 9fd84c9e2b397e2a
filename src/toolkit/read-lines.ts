/** Reads a stream of UTF-8 by lines. `node:readline` cannot: it also ends a line at U+2028 and U+2029. */
import { keysOf, warnUnknown } from '../options/check.js'
import { LineSplitter } from './input/lines.js'
import type { Framed } from './input/records.js'

type Chunks = AsyncIterable<Buffer | string> | Iterable<Buffer | string>

/** Options of `readLines` and `readLineBatches`. */
export interface LineOptions {
  /** Leaves out a last line that has no line feed, as when a connection breaks off. */
  readonly dropsUnfinished?: boolean
}

const lineKeys = keysOf<LineOptions>({ dropsUnfinished: 0 })

/** The lines of a stream. Only a line feed ends a line; it is removed, and so is a carriage return before it.
 *  @throws the stream's error. */
export async function* readLines(chunks: Chunks, options?: LineOptions): AsyncGenerator<string> {
  for await (const batch of readLineBatches(chunks, options)) yield* batch
}

/** As `readLines`, with the lines of each chunk together, which is faster for many short ones. */
export async function* readLineBatches(
  chunks: Chunks,
  options: LineOptions = {},
): AsyncGenerator<string[]> {
  warnUnknown('readLines', options, lineKeys)
  const splitter = new LineSplitter(Infinity, 'lf')
  for await (const chunk of chunks)
    yield splitter.push(typeof chunk === 'string' ? Buffer.from(chunk) : chunk).map(textOf)
  if (options.dropsUnfinished !== true) yield splitter.end().map(textOf)
}

/** Without a limit, every line has its bytes. */
const textOf = (line: Framed): string => ('bytes' in line ? line.bytes.toString() : '')
