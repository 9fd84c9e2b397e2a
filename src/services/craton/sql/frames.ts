// Messages of PostgreSQL's protocol, version 3: a type byte, a length that counts itself, and a body.
import type { CratonError } from '../core/errors.js'

export const frameHeadBytes = 5

export function frame(type: string, ...parts: readonly Buffer[]): Buffer {
  const message = Buffer.concat([Buffer.alloc(frameHeadBytes, type), ...parts])
  message.writeUInt32BE(message.length - 1, 1)
  return message
}

export const text = (value: string): Buffer => Buffer.from(`${value}\0`)

export const typeOf = (message: Buffer): string => message.toString('latin1', 0, 1)

/** The text that bytes begin with, and what follows it. */
export function takeText(bytes: Buffer): [value: string, rest: Buffer] {
  const end = bytes.indexOf(0)
  return [bytes.toString('utf8', 0, end), bytes.subarray(end + 1)]
}

export function splitFrames(bytes: Buffer): Buffer[] {
  const messages: Buffer[] = []
  for (let start = 0; start + frameHeadBytes <= bytes.length;) {
    const end = start + 1 + bytes.readUInt32BE(start + 1)
    messages.push(bytes.subarray(start, end))
    start = end
  }
  return messages
}

const sqlstates: Partial<Record<CratonError['code'], string>> = {
  unauthenticated: '28000',
  forbidden: '28000',
  wrong_region: '08004',
  invalid_request: '08P01',
  rate_limited: '53400',
  unavailable: '57P03',
}

export function errorFrame({ code, message, fields: { sqlstate } }: CratonError): Buffer {
  const state = typeof sqlstate === 'string' ? sqlstate : (sqlstates[code] ?? 'XX000')
  return frame('E', ...['SERROR', 'VERROR', `C${state}`, `M${message}`, ''].map(text))
}
