/** The replicated state at one entry, readable while later entries are applied. */
import { createHash } from 'node:crypto'
import { setImmediate } from 'node:timers/promises'
import type { Instance, Resident } from './instances.js'
import { recordHead } from './records.js'
import { savedInstance, savedResident } from './saved.js'

/** Everything in it is immutable, except the residents. */
interface Contents {
  /** The first record: all that is not an agent. */
  readonly head: object
  readonly residents: readonly Resident[]
  /** Further records, each of which holds some invocation records. */
  readonly invocations: readonly object[]
  /** Records that are serialized already. */
  readonly sealed: readonly Buffer[]
  readonly codes: readonly { readonly sha256: string; readonly bytes: Buffer }[]
}

/** A shallow copy: it shares its texts and messages with the live state. */
interface Copy {
  readonly record: object
  readonly isLarge: boolean
  /** Of a resident. */
  readonly instances: readonly Instance[]
}

/** The work between two turns of the event loop: a few milliseconds. */
const sliceBytes = 256 * 1024

/** Copies an instance only when it is about to change or to be read, so taking a view costs a pointer for each agent. It can be read
 *  once, and must be read or closed. */
export class StateView {
  readonly #contents: Contents
  /** Null once it was read. */
  readonly #copies = new Map<Instance, Copy | null>()
  readonly #hash = createHash('sha256')
  #unpausedBytes = 0
  #isClosed = false

  constructor(contents: Contents) {
    this.#contents = contents
    for (const { views } of contents.residents) views.add(this)
  }

  /** Call it before an instance changes, and for its resident first. */
  preserve(instance: Instance | Resident): void {
    if (!this.#copies.has(instance)) this.#copies.set(instance, copyOf(instance))
  }

  close(): void {
    this.#isClosed = true
    for (const { views } of this.#contents.residents) views.delete(this)
  }

  /** The bytes of a snapshot. A chunk may be empty. @returns the digest. */
  async *chunks(): AsyncGenerator<Uint8Array, string> {
    const slice: Buffer[] = []
    try {
      for (const piece of this.#framed()) {
        if (piece !== null) slice.push(piece)
        if (piece !== null && !this.#isDue(piece)) continue
        yield Buffer.concat(slice.splice(0))
        await setImmediate()
      }
      yield Buffer.concat(slice)
      return this.#finish()
    } finally {
      this.close()
    }
  }

  /** What nodes compare: equal on all of them after the same entry. */
  async digest(): Promise<string> {
    try {
      for (const record of this.#jsonRecords()) {
        for (const piece of record) {
          this.#hash.update(piece)
          if (this.#isDue(piece)) await setImmediate()
        }
      }
      return this.#finish()
    } finally {
      this.close()
    }
  }

  /** The same without a pause, for states that are known to be small. */
  digestNow(): string {
    for (const record of this.#jsonRecords()) for (const piece of record) this.#hash.update(piece)
    this.close()
    return this.#finish()
  }

  /** A record begins with its length, so all its pieces are made before the first is written. Null asks for a pause meanwhile. */
  *#framed(): Generator<Buffer | null> {
    for (const record of this.#jsonRecords()) {
      const pieces: Buffer[] = []
      for (const piece of record) {
        this.#hash.update(piece)
        if (pieces.push(piece) > 1) yield null
      }
      yield recordHead(
        'json',
        pieces.reduce((sum, { length }) => sum + length, 0),
      )
      yield* pieces
    }
    for (const { bytes } of this.#contents.codes) {
      yield recordHead('code', bytes.length)
      yield* slicesOf(bytes)
    }
  }

  *#jsonRecords(): Generator<Iterable<Buffer>> {
    const { head, residents, invocations, sealed } = this.#contents
    yield piecesOf(head)
    for (const resident of residents) {
      const own = this.#take(resident)
      yield serialize(own)
      for (const instance of own.instances) yield serialize(this.#take(instance))
      resident.views.delete(this)
    }
    for (const chunk of invocations) yield [Buffer.from(JSON.stringify(chunk))]
    for (const bytes of sealed) yield [bytes]
  }

  #take(instance: Instance): Copy {
    if (this.#isClosed) throw new Error('the view of the state was closed')
    const copy = this.#copies.get(instance) ?? copyOf(instance)
    this.#copies.set(instance, null)
    return copy
  }

  #isDue({ length }: Buffer): boolean {
    this.#unpausedBytes += length
    if (this.#unpausedBytes < sliceBytes) return false
    this.#unpausedBytes = 0
    return true
  }

  #finish(): string {
    for (const { sha256 } of this.#contents.codes) this.#hash.update(sha256)
    return this.#hash.digest('hex')
  }
}

function copyOf(instance: Instance | Resident): Copy {
  const { stateCharacters, mailboxBytes, timers } = instance
  const isResident = 'instances' in instance
  const saved = isResident
    ? { ...savedResident(instance), agent: { ...instance.agent } }
    : savedInstance(instance)
  return {
    record: saved,
    isLarge: stateCharacters + mailboxBytes + (timers?.bytes ?? 0) > sliceBytes,
    instances: isResident ? [...instance.instances.values()] : [],
  }
}

const serialize = ({ record, isLarge }: Copy): Iterable<Buffer> =>
  isLarge ? piecesOf(record) : [Buffer.from(JSON.stringify(record))]

/** Deep enough to reach one message of a mailbox, one value of a state, or one entry of a shelf. */
const splitDepth = 3

/** `JSON.stringify`, in pieces of about a slice. */
function* piecesOf(record: object): Generator<Buffer> {
  let piece = ''
  for (const text of textsOf(record, splitDepth)) {
    piece += text
    if (piece.length < sliceBytes) continue
    yield Buffer.from(piece)
    piece = ''
  }
  yield Buffer.from(piece)
}

function* textsOf(value: unknown, depth: number): Generator<string> {
  if (depth === 0 || typeof value !== 'object' || value === null || 'toJSON' in value) {
    yield JSON.stringify(value ?? null)
    return
  }
  const isList = Array.isArray(value)
  const entries = isList ? (value as unknown[]).entries() : Object.entries(value)
  let separator = ''
  yield isList ? '[' : '{'
  for (const [key, item] of entries) {
    if (!isList && item === undefined) continue
    yield isList ? separator : `${separator}${JSON.stringify(key)}:`
    yield* textsOf(item, depth - 1)
    separator = ','
  }
  yield isList ? ']' : '}'
}

const slicesOf = (bytes: Buffer): Buffer[] =>
  Array.from({ length: Math.ceil(bytes.length / sliceBytes) }, (_, position) =>
    bytes.subarray(position * sliceBytes, (position + 1) * sliceBytes),
  )
