/** What an entry of the log says. The number is its first byte and never changes. */
export const entryKinds = {
  events: 1,
  tick: 2,
  define: 3,
  activate: 4,
  abort: 5,

  settings: 6,
  freeze: 7,
  thaw: 8,
  delivered: 9,
  digest: 10,
  reset: 11,
  remove: 12,
} as const
export type EntryKind = keyof typeof entryKinds

/** An entry of the log: its kind, when the leader took it, and its text. */
export interface Entry {
  readonly kind: EntryKind
  readonly leaderMs: number
  readonly body: string
  /** Of `events`: how those that are too far ahead of `leaderMs` are dated. Without it they are refused. */
  readonly future?: keyof typeof futureCodes | undefined
}

/** An entry as the log holds it. */
export interface WireEntry {
  readonly index: number
  readonly payload: Uint8Array
}

/** The first byte of an entry `events` with `future`. `clamp` needs the gate `ceptra-isolation`, and `shift` needs `ceptra-runs`. */
export const futureCodes = { clamp: 13, shift: 14 } as const

const headBytes = 9
const kindOf = new Map<number, EntryKind>(
  Object.entries(entryKinds).map(([kind, code]) => [code, kind as EntryKind]),
)
  .set(futureCodes.clamp, 'events')
  .set(futureCodes.shift, 'events')

/** kind (1 byte), leader time (8 bytes, milliseconds, big-endian), body (UTF-8). */
export function encodeEntry({ kind, leaderMs, body, future }: Entry): Buffer {
  const bytes = Buffer.allocUnsafe(headBytes + Buffer.byteLength(body))
  bytes.writeUInt8(future === undefined ? entryKinds[kind] : futureCodes[future])
  bytes.writeBigUInt64BE(BigInt(leaderMs), 1)
  bytes.write(body, headBytes)
  return bytes
}

/** @throws for bytes that no version of ceptra wrote. */
export function decodeEntry(bytes: Uint8Array): Entry {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const kind = kindOf.get(buffer.length < headBytes ? 0 : buffer.readUInt8())
  if (kind === undefined)
    throw new Error('the log has an entry of a kind that this version does not know')
  const leaderMs = Number(buffer.readBigUInt64BE(1))
  const body = buffer.toString('utf8', headBytes)
  const future = (['clamp', 'shift'] as const).find((name) => futureCodes[name] === buffer[0])
  return { kind, leaderMs, body, ...(future && { future }) }
}

/** What an entry `tick` says. */
export interface Tick {
  /** Measured by the leader with a monotonic clock. */
  readonly elapsedMs: number
  /** Whether the ticks may stop here. If they stop after any other, the partition had no working leader. */
  readonly isLast: boolean
}

/** The body of the tick that a leader writes when nothing waits for time any more. Other ticks hold their elapsed time. */
export const lastTick = 'last'

/** Earlier releases wrote an empty tick each second, and did not mark the last. */
export function tickOf({ body }: Entry): Tick {
  if (body === '') return { elapsedMs: 1_000, isLast: true }
  return { elapsedMs: body === lastTick ? 0 : Number(body), isLast: body === lastTick }
}

/** Whether an entry resets the clock of a bundle. Its body is the name of one bundle, or empty for all. */
export const resetsClock = ({ kind, body }: Entry, bundle: string): boolean =>
  kind === 'reset' && (body === '' || body === bundle)

/** The body of an entry `events`: a line with the key of the request, empty for none, then an event on each line. */
export function splitEvents(body: string): { key: string; lines: string[] } {
  const headEnd = body.indexOf('\n')
  return { key: body.slice(0, headEnd), lines: body.slice(headEnd + 1).split('\n') }
}
