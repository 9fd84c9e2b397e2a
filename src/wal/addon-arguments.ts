/** Small typed arrays for calls of the addon, each valid until the next call of its function.
 *
 *  V8 keeps a typed array of up to 64 bytes on its heap, and moves it into memory of its own when an addon looks at it. That costs more
 *  than the rest of the call, so the values are copied into arrays that have such memory already. */
import type { LogHardState } from './log-state.js'

const onHeapBytesMax = 64
const { BYTES_PER_ELEMENT: lengthBytes } = Uint32Array

const state = new Float64Array(new ArrayBuffer(3 * Float64Array.BYTES_PER_ELEMENT))
const lengthsMemory = new ArrayBuffer(onHeapBytesMax)
const lengthsByCount = Array.from(
  { length: onHeapBytesMax / lengthBytes + 1 },
  (_, count) => new Uint32Array(lengthsMemory, 0, count),
)

export function lendHardState({ term, vote, commitIndex }: LogHardState): Float64Array {
  state[0] = term
  state[1] = vote
  state[2] = commitIndex
  return state
}

export function lendLengths(byteLengths: Uint32Array): Uint32Array {
  const count = byteLengths.length
  if (count >= lengthsByCount.length) return byteLengths
  const lent = lengthsByCount[count] as Uint32Array
  for (let at = 0; at < count; at++) lent[at] = byteLengths[at] ?? 0
  return lent
}
