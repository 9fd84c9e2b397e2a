import type { Change } from 'clustor'
import type { WireEntry } from '../engine/entries.js'

/** Reads the log again, from an index on. It gives out no entry that is still being applied. */
export type History = (from: number) => AsyncIterable<Change>

/** The engine does nothing else while it reads a page: about 20 ms. */
const pageBytesMax = 512 * 1024

/** A stretch of the log in pages for a thread.
 *  @param last the index of an entry that the engine has applied; it may rise meanwhile. */
export async function* pagesOf(
  history: History,
  from: number,
  last: () => number,
): AsyncGenerator<WireEntry[]> {
  if (from > last()) return
  let page: WireEntry[] = []
  let bytes = 0
  for await (const change of history(from)) {
    page.push(copied(change))
    bytes += change.payload.length
    if (change.index >= last()) break
    if (bytes < pageBytesMax) continue
    yield page
    page = []
    bytes = 0
  }
  yield page
}

/** A payload is a view into the memory of its whole batch; a thread gets a copy of its bytes alone. */
export const copied = ({ index, payload }: WireEntry): WireEntry => ({
  index,
  payload: new Uint8Array(payload),
})
