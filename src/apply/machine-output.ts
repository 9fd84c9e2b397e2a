/** Checks of what a state machine returns from `snapshot`, `query` and `durableIndex`. */
import { ClustorError } from '../base/errors.js'
import type { LogIndex } from '../base/ids.js'
import { copyBytes, describeValue, isBytes, isPosition } from '../base/values.js'
import type { StateMachine } from './state-machine.js'

/** The chunks of what `snapshot` returned, each copied as soon as it is yielded: the machine may reuse its buffer.
 *  @throws (by rejection) ERR_INVALID_RETURN_VALUE for anything but an async iterable of bytes. */
export async function* snapshotChunks(stream: unknown): AsyncGenerator<Uint8Array, void> {
  const chunks = iteratorOf(stream)
  try {
    let next = await chunks.next()
    if (next.done === true && next.value !== undefined) {
      throw invalid('snapshot', 'yielded nothing and returned', next.value, yieldBytes)
    }
    for (; next.done !== true; next = await chunks.next()) {
      if (!isBytes(next.value)) throw invalid('snapshot', 'yielded', next.value, yieldBytes)
      yield copyBytes(next.value)
    }
  } finally {
    await chunks.return?.()
  }
}

/** A copy of what `query` returned or resolved with. @throws (or rejects with) ERR_INVALID_RETURN_VALUE unless that is bytes. */
export function queryAnswer(returned: unknown): Uint8Array | Promise<Uint8Array> {
  if (isBytes(returned)) return copyBytes(returned)
  if (isThenable(returned)) return Promise.resolve(returned).then(queryAnswer)
  throw invalid('query', 'returned', returned, 'return a Uint8Array, such as Buffer.from(text)')
}

/** 0 for a machine without `durableIndex`. A database driver may give a BigInt or text, and a machine -1 for nothing.
 *  @throws ERR_INVALID_RETURN_VALUE when it returns no index. */
export function durableIndexOf(machine: StateMachine): LogIndex {
  const given: unknown = machine.durableIndex?.() ?? 0
  const isNumeric = ['number', 'bigint', 'string'].includes(typeof given)
  const index = isNumeric ? Math.max(0, Number(given)) : NaN
  if (isPosition(index)) return index as LogIndex
  throw invalid('durableIndex', 'returned', given, 'return a log index synchronously, or 0')
}

const yieldBytes = 'yield Uint8Array chunks, such as Buffer.from(JSON.stringify(state))'

function iteratorOf(stream: unknown): AsyncIterator<unknown, unknown> {
  const iterate = (stream as Partial<AsyncIterable<unknown>> | null)?.[Symbol.asyncIterator]
  if (typeof iterate === 'function') return iterate.call(stream)
  // An `async snapshot()` that rejects must not end the process with an unhandled rejection.
  if (isThenable(stream)) stream.then(undefined, () => undefined)
  throw invalid('snapshot', 'returned', stream, `declare it as async *snapshot() and ${yieldBytes}`)
}

/** Also true for a promise of another realm, such as that of `node:fs` inside a test runner's sandbox. */
export const isThenable = (value: unknown): value is PromiseLike<unknown> =>
  typeof (value as Partial<PromiseLike<unknown>> | null)?.then === 'function'

function invalid(method: string, verb: string, value: unknown, remedy: string): ClustorError {
  const message = `the state machine's ${method}() ${verb} ${describeValue(value)}; ${remedy}`
  return new ClustorError('ERR_INVALID_RETURN_VALUE', message, { fields: { method } })
}
