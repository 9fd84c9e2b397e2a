import { validateHeaderName, validateHeaderValue } from 'node:http'
import { checkGated, requireGate } from './compile.js'
import type { Dialect } from './compile.js'
import type { Field } from './fields.js'

/** A value that is written in the bundle, or read from a file of the node before each delivery. */
export type SinkValue = string | { readonly file: string; readonly prefix: string }

/** Where the derived events of a channel go. Plain data: a snapshot can hold it. */
export interface Sink {
  readonly name: string
  readonly channel: string
  readonly format: 'cloudevents' | 'alertmanager'
  readonly url: SinkValue
  /** `structured` sends one CloudEvent per request. The default is `batch`. */
  readonly mode?: 'batch' | 'structured'
  /** Names are in lower case. */
  readonly headers?: readonly (readonly [string, SinkValue])[]
  /** The certificate authorities that replace the system's. */
  readonly ca?: { readonly file: string; readonly prefix: string }
}

/** ceptra computes these for each request. */
const reservedHeaders = ['connection', 'content-length', 'content-type', 'transfer-encoding']

/** Nodes of earlier releases refuse these, and a `url` from a file. */
const gatedOptions = ['mode', 'headers', 'ca']

/** Reads a phase of type `sink.http`. */
export function readSink(phase: Field, dialect: Dialect): Sink {
  const options = phase.get('options').allow(['channel', 'format', 'url', ...gatedOptions])
  const format = options.get('format').textOr('cloudevents')
  if (format !== 'cloudevents' && format !== 'alertmanager') {
    return options.get('format').fail('format is cloudevents or alertmanager')
  }
  const [mode, headers, ca] = [options.get('mode'), options.get('headers'), options.get('ca')]
  checkGated(options, gatedOptions, dialect)
  if (options.get('url').isMap) requireGate(options.get('url'), dialect)
  const url = readValue(options.get('url'), ['file'])
  if (typeof url === 'string' && !isSinkUrl(url)) {
    options.get('url').fail('url must begin with http:// or https://')
  }
  return {
    name: phase.get('name').text(),
    channel: options.get('channel').text(),
    format,
    url,
    ...(mode.present && { mode: readMode(mode, format) }),
    ...(headers.present && { headers: readHeaders(headers) }),
    ...(ca.present && { ca: readCa(ca, url) }),
  }
}

export const isSinkUrl = (url: string): boolean => /^https?:\/\//.test(url) && URL.canParse(url)

/** Whether Node.js can send the text as the value of a header. */
export function isHeaderValue(value: string): boolean {
  try {
    validateHeaderValue('header', value)
    return true
  } catch {
    return false
  }
}

function readMode(field: Field, format: Sink['format']): 'batch' | 'structured' {
  if (format !== 'cloudevents') field.fail('mode applies only to format: cloudevents')
  const mode = field.text()
  if (mode === 'batch' || mode === 'structured') return mode
  return field.fail('mode must be batch, or structured for one event per request')
}

function readHeaders(field: Field): (readonly [string, SinkValue])[] {
  const headers = new Map<string, SinkValue>()
  for (const [written, entry] of field.entries()) {
    const name = written.toLowerCase()
    try {
      validateHeaderName(name)
    } catch {
      entry.fail(`${JSON.stringify(written)} is not a valid HTTP header name`)
    }
    if (reservedHeaders.includes(name)) entry.fail(`ceptra sets the header ${name}: remove it`)
    if (headers.has(name)) entry.fail(`the header ${name} is given twice`)
    const value = readValue(entry, ['file', 'prefix'])
    if (!isHeaderValue(typeof value === 'string' ? value : value.prefix))
      entry.fail(`the header ${name} contains a line break or another invalid character`)
    headers.set(name, value)
  }
  return [...headers]
}

function readCa(field: Field, url: SinkValue): Exclude<SinkValue, string> {
  if (typeof url === 'string' && !url.startsWith('https:')) field.fail('ca needs an https:// url')
  const value = readValue(field, ['file'])
  return typeof value === 'string' ? field.fail('write ca as { file: NAME }') : value
}

function readValue(field: Field, keys: readonly string[]): SinkValue {
  if (!field.isMap) return field.text()
  const file = field.allow(keys).get('file').text()
  if (file === '' || file.includes('\0') || file.split(/[\\/]/).includes('..'))
    field.get('file').fail('file must name a file in CEPTRA_SECRETS_DIR, without ".."')
  return { file, prefix: field.get('prefix').textOr('') }
}
