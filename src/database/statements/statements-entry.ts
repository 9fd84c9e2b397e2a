/** The proposal with a library's statements. The leader runs them, so it is never in the log. */
import { ClustorError } from '../../base/errors.js'
import { packTokens, unpackTokens } from '../../machine/codec/tokens.js'
import { readValue } from '../../machine/codec/value-reader.js'
import { writeValue } from '../../machine/codec/value-writer.js'
import { headerBytes, statementsFormat } from '../../machine/entries/entries.js'
import { resultBytesMax } from './steps.js'
import type { StepOutcomes } from './steps.js'

export function encodeStatements(list: object): Uint8Array {
  const payload = packTokens(writeValue([], list, 'steps'), headerBytes).fill(0, 0, headerBytes)
  payload[0] = statementsFormat
  return payload
}

export const decodeStatements = (payload: Uint8Array): unknown =>
  readValue(unpackTokens(payload, headerBytes), 0, payload.length)

/** A reply that may exceed a frame. @throws ERR_TOO_LARGE for rows that a write has returned; a read is stopped earlier. */
export function encodeOutcomes(outcomes: StepOutcomes): Uint8Array {
  const reply = packTokens(writeValue([null], outcomes, 'result'))
  if (reply.length <= 2 * resultBytesMax) return reply
  const message = `the result has ${reply.length} bytes, so the transaction was rolled back; return fewer rows from its writes`
  throw new ClustorError('ERR_TOO_LARGE', message)
}
