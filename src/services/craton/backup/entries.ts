/** Entries of the state as a stream of JSON lines. */
import { jsonLine, readLineBatches } from 'clustor/service'
import type { Entry } from '../core/state.js'

export type Batches = AsyncIterable<readonly Entry[]> | Iterable<readonly Entry[]>
export type Chunks = AsyncIterable<Buffer | string> | Iterable<Buffer | string>

/** The last line of an increment's files, without which a cut between two lines would go unnoticed. */
export const endEntry: Entry = ['end', '']

export const toLines = (entries: readonly Entry[]): string =>
  entries.map((entry) => `${jsonLine(entry)}\n`).join('')

export async function* formatEntries(batches: Batches): AsyncGenerator<string> {
  for await (const batch of batches) if (batch.length > 0) yield toLines(batch)
}

/** @throws SyntaxError for a line that is not an entry. */
export async function* parseEntries(chunks: Chunks): AsyncGenerator<Entry[]> {
  for await (const lines of readLineBatches(chunks))
    yield lines.filter((line) => line !== '').map(parseEntry)
}

export async function* filterEntries(
  batches: Batches,
  isKept: (entry: Entry) => boolean,
): AsyncGenerator<Entry[]> {
  for await (const batch of batches) yield batch.filter(isKept)
}

export async function* concatEntries(
  ...parts: readonly Batches[]
): AsyncGenerator<readonly Entry[]> {
  for (const part of parts) yield* part
}

function parseEntry(line: string): Entry {
  const entry: unknown = JSON.parse(line)
  if (Array.isArray(entry) && typeof entry[0] === 'string' && typeof entry[1] === 'string')
    return [entry[0], entry[1]]
  throw new SyntaxError('a line is not a pair of strings')
}
