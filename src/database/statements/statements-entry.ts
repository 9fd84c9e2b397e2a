/** The proposal with a library's statements. The leader runs them, so it is never in the log. */
import { packTokens, unpackTokens } from '../../machine/codec/tokens.js'
import { readValue } from '../../machine/codec/value-reader.js'
import { writeValue } from '../../machine/codec/value-writer.js'
import { headerBytes, statementsFormat } from '../../machine/entries/entries.js'

export function encodeStatements(list: object): Uint8Array {
  const payload = packTokens(writeValue([], list, 'steps'), headerBytes).fill(0, 0, headerBytes)
  payload[0] = statementsFormat
  return payload
}

export const decodeStatements = (payload: Uint8Array): unknown =>
  readValue(unpackTokens(payload, headerBytes), 0, payload.length)
