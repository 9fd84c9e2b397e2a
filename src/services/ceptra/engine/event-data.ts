/** Decodes `data_base64` before an event enters the log, so that the engine reads only `data`. */
import { isUtf8 } from 'node:buffer'
import { parseLine } from './event.js'

export const isJsonType = (contentType: string): boolean => /json/i.test(contentType)

/** Gives a CloudEvent with `data_base64` the `data` that it encodes: a JSON value, or a string for other text. Bytes that are not
 *  text stay where they are. Any other line is returned as it is.
 *  @returns a problem, worded to follow "the event", for data that is not what the event says. */
export function decodeData(line: string): string | { readonly problem: string } {
  if (!line.includes('"data_base64"')) return line
  const event = parseLine(line)
  if (typeof event !== 'object' || event === null || !('specversion' in event)) return line
  const { data_base64: encoded = null, ...rest } = event as Record<string, unknown>
  if (encoded === null) return line
  if ((rest['data'] ?? null) !== null) return { problem: 'has both data and data_base64' }
  if (typeof encoded !== 'string' || !/^[\w+/\r\n-]*={0,2}\s*$/.test(encoded))
    return { problem: 'has invalid Base64 in data_base64' }
  const bytes = Buffer.from(encoded, 'base64')
  const text = isUtf8(bytes) ? bytes.toString() : undefined
  const { datacontenttype: type } = rest
  const isDeclared = typeof type === 'string'
  const json = text !== undefined && (!isDeclared || isJsonType(type)) ? parseLine(text) : undefined
  if (json === undefined && isDeclared && isJsonType(type) && text !== '')
    return { problem: 'has invalid JSON in data_base64, although its datacontenttype is JSON' }
  if (text === undefined) return line
  try {
    return JSON.stringify({ ...rest, data: json === undefined ? text : json })
  } catch {
    return { problem: 'is nested too deeply' }
  }
}
