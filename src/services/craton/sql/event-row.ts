import type { CloudEvent } from '../core/event.js'
import type { FeedRecord } from './messages.js'

const escapes: Readonly<Record<string, string>> = {
  '\\': '\\\\',
  '\t': '\\t',
  '\n': '\\n',
  '\r': '\\r',
  '\0': '\ufffd',
}

/** An event as a line of COPY. Whatever the log holds must fit, since an event that does not would stop all tables of its tenant. */
export function toEventRow(
  record: FeedRecord,
  { subject, type, time, id, data, source, specversion: _, ...rest }: CloudEvent,
): string {
  const when = time === record.time ? time : (toTimestamp(time) ?? record.time)
  const { data_base64: base64, ...others } = rest
  const bytes = typeof base64 === 'string' ? Buffer.from(base64, 'base64') : null
  // What is no valid base64 stays among the attributes, as it was sent.
  const isBinary = bytes !== null && bytes.toString('base64') === base64
  const extensions = isBinary ? others : rest
  const attributes = toJson(Object.keys(extensions).length === 0 ? null : extensions)
  const binary = isBinary ? `\\\\x${bytes.toString('hex')}` : '\\N'
  return `${record.position}\t${escape(subject)}\t${record.version}\t${escape(type)}\t${when}\t${escape(id)}\t${toJson(data)}\t${escape(source)}\t${attributes}\t${binary}\n`
}

const toJson = (value: unknown): string =>
  value === undefined || value === null ? '\\N' : escape(withoutNul(JSON.stringify(value)))

const escape = (text: string): string =>
  text.replace(/[\\\t\n\r\0]/g, (character) => escapes[character] ?? '')

/** PostgreSQL has no U+0000 in texts. */
const withoutNul = (json: string): string =>
  json.replace(/\\(?:\\|u0000)/g, (found) => (found === '\\\\' ? found : '\ufffd'))

/** A time in UTC with its microseconds; null outside the years 1 to 9999. */
function toTimestamp(time: string): string | null {
  const date = new Date(time)
  const year = date.getUTCFullYear()
  const microseconds = /:\d\d\.\d{3}(\d{1,3})/.exec(time)?.[1] ?? ''
  return year >= 1 && year <= 9999 ? date.toISOString().replace('Z', `${microseconds}Z`) : null
}
