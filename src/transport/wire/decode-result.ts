/** Lets a caller decode the result of a proposal in the receive buffer, which saves a view and a second promise for each. */
import { viewOf } from '../../base/bytes.js'
import { surrender } from '../../os/lent-bytes.js'

/** Makes the caller's value from the result `bytes[start, end)`. What it throws rejects the call. */
export type DecodeResult<Result> = (bytes: Buffer, start: number, end: number) => Result

export const proposeDecoding = Symbol('propose and decode')

interface Proposing<Options> {
  readonly propose: (
    payload: Uint8Array,
    options: Options,
  ) => Promise<{ readonly result: Uint8Array }>
}

/** What a `Client` adds to the calls that it hands out. */
export interface Decoding<Options> {
  readonly [proposeDecoding]?: <Result>(
    payload: Uint8Array,
    options: Options,
    decode: DecodeResult<Result>,
  ) => Promise<Result>
}

/** Proposes a payload, which may be lent, and resolves with its decoded result. */
export function proposeDecoded<Options, Result>(
  calls: Proposing<Options> & Decoding<Options>,
  payload: Uint8Array,
  options: Options,
  decode: DecodeResult<Result>,
): Promise<Result> {
  const inPlace = calls[proposeDecoding]
  if (inPlace !== undefined) return inPlace(payload, options, decode)
  // These calls may be a program's own.
  surrender(payload)
  return decodeLater(calls.propose(payload, options), decode)
}

export const decodeLater = <Result>(
  proposed: Promise<{ readonly result: Uint8Array }>,
  decode: DecodeResult<Result>,
): Promise<Result> =>
  proposed.then(({ result }) => decode(viewOf(result, 0, result.length), 0, result.length))
