import { createHmac, createSecretKey, randomBytes } from 'node:crypto'
import type { KeyObject } from 'node:crypto'
import { erasedMark } from '../core/state.js'
import { decrypt, encrypt } from './cipher.js'
import { fillRandom } from './random.js'
import { Recent } from '../core/recent.js'

/** An event as it was before it was sealed. */
export interface OpenedEvent {
  readonly salt: Buffer
  /** Canonical JSON. */
  readonly text: string
}

interface StreamKey {
  readonly id: Buffer
  /** A cipher is cheaper to make from a KeyObject than from bytes. */
  readonly key: KeyObject
  /** The id, and the key behind the tenant's: as it stands in the replicated state. */
  readonly wrapped: string
}

const idBytes = 8
const keyBytes = 32
const saltBytes = 16
const typeTagCharacters = 8
const streamsKept = 10_000
const typesKept = 1_000

/** What the key of one tenant is used for: names of streams, and the keys of their events. */
export class TenantKeys {
  readonly #key: Buffer
  readonly #nameKey: Buffer
  readonly #opened = new Recent<string, StreamKey>(streamsKept)
  readonly #ids = new Recent<string, string>(streamsKept)
  readonly #typeTags = new Recent<string, string>(typesKept)

  constructor(key: Buffer) {
    this.#key = key
    this.#nameKey = createHmac('sha256', key).update('stream names').digest()
  }

  /** A stream's name as the log knows it. */
  streamId(name: string): string {
    return (
      this.#ids.get(name) ??
      this.#ids.set(
        name,
        createHmac('sha256', this.#nameKey).update(name).digest('base64url').slice(0, 22),
      )
    )
  }

  /** An event type as the index knows it. Two types may share a tag, so readers still compare the type. */
  typeTag(type: string): string {
    return (
      this.#typeTags.get(type) ??
      this.#typeTags.set(type, this.streamId(`$type/${type}`).slice(0, typeTagCharacters))
    )
  }

  createStreamKey(): string {
    const id = randomBytes(idBytes)
    const key = randomBytes(keyBytes)
    const wrapped = encrypt(this.#key, key, id).toString('base64url')
    this.#remember({ id, key: createSecretKey(key), wrapped })
    return wrapped
  }

  /** Seals what `withSalt` made. @param wrapped the stream's key; null leaves the event readable for everybody. */
  seal(wrapped: string | null, plain: Buffer): string {
    if (wrapped === null) return plain.toString('base64')
    const { id, key } = this.#open(wrapped)
    return encrypt(key, plain, id).toString('base64')
  }

  /** Opens what `seal` made. @param streamKeys the stream's keys in the replicated state, apart by spaces.
   *  @returns null when the stream was erased. */
  open(streamKeys: string | undefined, stored: string): OpenedEvent | null {
    if (streamKeys === erasedMark) return null
    const [sealed = ''] = stored.split(' ', 1)
    const bytes = Buffer.from(sealed, 'base64')
    const named = streamKeys
      ?.split(' ')
      .map((wrapped) => this.#open(wrapped))
      .find(({ id }) => id.equals(bytes.subarray(0, idBytes)))
    const plain = named === undefined ? bytes : decrypt(named.key, bytes.subarray(idBytes))
    return { salt: saltOf(plain), text: plain.toString('utf8', saltBytes) }
  }

  /** Adds to what `seal` made the event that stands in for it after an erasure. */
  retain(sealed: string, text: string): string {
    return `${sealed} ${encrypt(this.#retentionKey(sealed), Buffer.from(text)).toString('base64')}`
  }

  /** The event's text, or after an erasure that of what it retains; null if nothing is left. */
  read(streamKeys: string | undefined, stored: string): string | null {
    const opened = this.open(streamKeys, stored)
    if (opened !== null) return opened.text
    const [sealed = '', retained] = stored.split(' ')
    if (retained === undefined) return null
    return decrypt(this.#retentionKey(sealed), Buffer.from(retained, 'base64')).toString()
  }

  /** One for each record, from its first bytes, which are random. */
  #retentionKey(sealed: string): Buffer {
    return createHmac('sha256', this.#key)
      .update(`retained ${sealed.slice(0, 24)}`)
      .digest()
  }

  #open(wrapped: string): StreamKey {
    const known = this.#opened.get(wrapped)
    if (known !== undefined) return known
    const bytes = Buffer.from(wrapped, 'base64url')
    const key = createSecretKey(decrypt(this.#key, bytes.subarray(idBytes)))
    return this.#remember({ id: bytes.subarray(0, idBytes), key, wrapped })
  }

  #remember(streamKey: StreamKey): StreamKey {
    return this.#opened.set(streamKey.wrapped, streamKey)
  }
}

/** An event behind a fresh salt: what is hashed and sealed. */
export function withSalt(text: string, textBytes = Buffer.byteLength(text)): Buffer {
  const salted = Buffer.allocUnsafe(saltBytes + textBytes)
  fillRandom(salted, saltBytes)
  salted.write(text, saltBytes)
  return salted
}

export const saltOf = (salted: Buffer): Buffer => salted.subarray(0, saltBytes)
