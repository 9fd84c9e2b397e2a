/** Checks that a text is in a signed log: the hash of the text, the way up the tree, the signature (RFC 6962, C2SP tlog-proof). Nobody else is asked. */
import type { ReceiptFacts } from './page-facts.js'

/** How far a check came. */
export interface Verdict {
  /** Null: this browser cannot check signatures. */
  readonly holds: boolean | null
  readonly origin: string
  readonly size: number
  /** The hashes beside the way up, shortened. */
  readonly beside: readonly string[]
}

const saltBytes = 16
/** Before the key in a verifier, and before the signature in a note. */
const keyKindBytes = 1
const keyHashBytes = 4

export async function checkReceipt({ receipt, verifier, text }: ReceiptFacts): Promise<Verdict> {
  const end = receipt.indexOf('\n\n')
  const [, extra = '', index = '', ...path] = receipt.slice(0, end).split('\n')
  const note = receipt.slice(end + 2)
  const [origin = '', size = '', root = ''] = note.split('\n')
  const told = { origin, size: Number(size), beside: path.map((hash) => hash.slice(0, 3)) }
  const bytes = fromBase64(extra.slice('extra '.length))
  const leaf = bytes.subarray(saltBytes)
  const { content } = JSON.parse(new TextDecoder().decode(leaf)) as { content: string }
  const isText = toBase64(await sha256(bytes.subarray(0, saltBytes), utf8(text))) === content
  const place = { index: Number(index.slice('index '.length)), last: told.size - 1 }
  const isThere = toBase64(await rootOf(leaf, path.map(fromBase64), place)) === root
  if (!isText || !isThere) return { ...told, holds: false }
  return { ...told, holds: await isSigned(note, verifier).catch(unlessUnsupported) }
}

/** A signature or key that cannot be read is a forgery, not a lack of the browser. */
const unlessUnsupported = (error: unknown): false | null =>
  error instanceof Error && error.name === 'NotSupportedError' ? null : false

/** From a leaf up to the root. Source: RFC 9162 §2.1.3.2. */
async function rootOf(
  leaf: Uint8Array,
  path: readonly Uint8Array[],
  { index, last }: { index: number; last: number },
): Promise<Uint8Array> {
  let hash = await sha256(Uint8Array.of(0), leaf)
  for (const beside of path) {
    const isRight = index % 2 === 1 || index === last
    hash = await sha256(Uint8Array.of(1), ...(isRight ? [beside, hash] : [hash, beside]))
    while (isRight && index % 2 === 0 && index > 0) {
      index = Math.floor(index / 2)
      last = Math.floor(last / 2)
    }
    index = Math.floor(index / 2)
    last = Math.floor(last / 2)
  }
  return hash
}

async function isSigned(note: string, verifier: string): Promise<boolean> {
  const [origin = '', , ...key] = verifier.split('+')
  const end = note.indexOf('\n\n')
  const line = note.split('\n').find((each) => each.startsWith(`— ${origin} `)) ?? ''
  const signature = fromBase64(line.split(' ').at(-1) ?? '').subarray(keyHashBytes)
  const raw = fromBase64(key.join('+')).subarray(keyKindBytes)
  const { subtle } = globalThis.crypto
  const known = await subtle.importKey('raw', raw, 'Ed25519', false, ['verify'])
  return subtle.verify('Ed25519', known, signature, utf8(note.slice(0, end + 1)))
}

const utf8 = (text: string): Uint8Array<ArrayBuffer> => new TextEncoder().encode(text)
const fromBase64 = (text: string): Uint8Array<ArrayBuffer> =>
  Uint8Array.from(atob(text), (letter) => letter.charCodeAt(0))
const toBase64 = (bytes: Uint8Array): string => btoa(String.fromCharCode(...bytes))

async function sha256(...parts: readonly Uint8Array[]): Promise<Uint8Array> {
  const whole = new Uint8Array(parts.reduce((sum, { length }) => sum + length, 0))
  let at = 0
  for (const part of parts) {
    whole.set(part, at)
    at += part.length
  }
  return new Uint8Array(await globalThis.crypto.subtle.digest('SHA-256', whole))
}
