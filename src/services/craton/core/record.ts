import { createHash, hash } from 'node:crypto'

/** The first line of a record, and a leaf of the tree. Field order is part of the format. */
export interface RecordHead {
  readonly position: number
  /** When the leader took it, never earlier than the record before. */
  readonly time: string
  readonly tenant: number
  /** The stream's name behind the tenant's key, so that the log tells nobody who is in it. */
  readonly stream: string
  /** 1, 2, 3… in the stream. */
  readonly version: number
  /** The leaf hash of the stream's record before; null for its first. */
  readonly previous: string | null
  /** SHA-256 of the second line. */
  readonly stored: string
  /** SHA-256 of the salt and the event as canonical JSON. */
  readonly content: string
}

export function formatHead(head: RecordHead): string {
  const { position, time, tenant, stream, version, previous, stored, content } = head
  // Every text here is base64 or a time, and needs no escapes.
  const link = previous === null ? 'null' : `"${previous}"`
  return `{"position":${position},"time":"${time}","tenant":${tenant},"stream":"${stream}","version":${version},"previous":${link},"stored":"${stored}","content":"${content}"}`
}

export const parseHead = (line: string): RecordHead => JSON.parse(line) as RecordHead

type StreamVersion = Pick<RecordHead, 'tenant' | 'stream' | 'version'>

const streamVersionPattern = /"tenant":(\d+),"stream":"([^"]*)","version":(\d+),/
const storedHashPattern = /"stored":"([^"]*)"/

/** Three fields of a verified first line. Every read needs them, and this costs a fraction of `parseHead`. */
export function streamVersionOf(line: string): StreamVersion {
  const match = streamVersionPattern.exec(line)
  if (match === null) return parseHead(line)
  return { tenant: Number(match[1]), stream: match[2] as string, version: Number(match[3]) }
}

/** The field `stored` of a verified first line. */
export const storedHashOf = (line: string): string | undefined => storedHashPattern.exec(line)?.[1]

/** The hash of an event's content. Who has the event and the salt can compare them with a leaf. */
export const contentHash = (salt: Uint8Array, canonicalEvent: string): string =>
  createHash('sha256').update(salt).update(canonicalEvent).digest('base64')

export const textHash = (text: string | Buffer): string => hash('sha256', text, 'base64')

/** What indexes and feeds select a record by. */
export interface RecordLabel extends Pick<RecordHead, 'position' | 'tenant' | 'stream'> {
  /** Undefined until the record is decrypted, unless its command had the tag; null if nothing is left of the event. */
  typeTag: string | null | undefined
}
