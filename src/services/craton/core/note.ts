import type { KeyObject } from 'node:crypto'
import { createHash, createPrivateKey, createPublicKey, sign, verify } from 'node:crypto'
import { leafHash, rootOfProof } from './tree.js'

/** What a log's signature covers: how many leaves it has, and their root. Source: C2SP tlog-checkpoint. */
export interface Checkpoint {
  readonly origin: string
  readonly size: number
  readonly root: Buffer
}

/** A leaf's proof under a checkpoint, with what the leaf is made of. Source: C2SP tlog-proof. */
export interface Receipt {
  readonly index: number
  readonly proof: readonly Buffer[]
  readonly extra: Buffer
  /** The signed note of the checkpoint, as text. */
  readonly checkpoint: string
}

/** Signs checkpoints as one origin. */
export interface Signer {
  readonly origin: string
  readonly key: KeyObject
  readonly keyHash: Buffer
  /** The public half as C2SP signed-note writes it: `origin+hash+key`. */
  readonly verifier: string
}

const ed25519 = 1
const saltBytes = 16
const receiptHeader = 'c2sp.org/tlog-proof@v1'
/** How DER begins a private key of this kind; the 32 bytes of the seed follow. */
const privateKeyPrefix = Buffer.from('302e020100300506032b657004220420', 'hex')
const publicKeyPrefix = Buffer.from('302a300506032b6570032100', 'hex')

export function createSigner(origin: string, seed: Uint8Array): Signer {
  const key = createPrivateKey({
    key: Buffer.concat([privateKeyPrefix, seed]),
    format: 'der',
    type: 'pkcs8',
  })
  const raw = createPublicKey(key)
    .export({ type: 'spki', format: 'der' })
    .subarray(publicKeyPrefix.length)
  const material = Buffer.concat([Buffer.of(ed25519), raw])
  const hash = keyHash(origin, material).toString('hex')
  return {
    origin,
    key,
    keyHash: Buffer.from(hash, 'hex'),
    verifier: `${origin}+${hash}+${material.toString('base64')}`,
  }
}

/** The checkpoint as a signed note. */
export function signCheckpoint({ size, root }: Omit<Checkpoint, 'origin'>, signer: Signer): string {
  const text = `${signer.origin}\n${size}\n${root.toString('base64')}\n`
  const signature = Buffer.concat([signer.keyHash, sign(null, Buffer.from(text), signer.key)])
  return `${text}\n— ${signer.origin} ${signature.toString('base64')}\n`
}

/** Reads a signed checkpoint. @returns null when it is malformed, or `verifier` has not signed it. */
export function openCheckpoint(note: string, verifier: string): Checkpoint | null {
  const [origin = '', hash = '', ...rest] = verifier.split('+')
  const material = Buffer.from(rest.join('+'), 'base64')
  const end = note.indexOf('\n\n')
  if (end < 0 || material[0] !== ed25519 || keyHash(origin, material).toString('hex') !== hash) {
    return null
  }
  const text = note.slice(0, end + 1)
  const key = createPublicKey({
    key: Buffer.concat([publicKeyPrefix, material.subarray(1)]),
    format: 'der',
    type: 'spki',
  })
  const signed = note
    .slice(end + 2)
    .split('\n')
    .filter((line) => line.startsWith(`— ${origin} `))
    .map((line) => Buffer.from(line.slice(origin.length + 3), 'base64'))
    .some((bytes) => verify(null, Buffer.from(text), key, bytes.subarray(4)))
  return signed ? parseCheckpoint(text, origin) : null
}

/** The key of a log under another of its origins, which all share one signing key. */
export function verifierFor(origin: string, verifier: string): string {
  const material = verifier.split('+').slice(2).join('+')
  return `${origin}+${keyHash(origin, Buffer.from(material, 'base64')).toString('hex')}+${material}`
}

export function formatReceipt({ index, proof, extra, checkpoint }: Receipt): string {
  const hashes = proof.map((hash) => `${hash.toString('base64')}\n`).join('')
  return `${receiptHeader}\nextra ${extra.toString('base64')}\nindex ${index}\n${hashes}\n${checkpoint}`
}

/** @returns null when the text is no receipt. */
export function parseReceipt(text: string): Receipt | null {
  const end = text.indexOf('\n\n')
  const [header, extra = '', index = '', ...proof] = text.slice(0, Math.max(end, 0)).split('\n')
  if (header !== receiptHeader || !extra.startsWith('extra ') || !/^index \d{1,15}$/.test(index)) {
    return null
  }
  return {
    index: Number(index.slice(6)),
    extra: Buffer.from(extra.slice(6), 'base64'),
    proof: proof.map((hash) => Buffer.from(hash, 'base64')),
    checkpoint: text.slice(end + 2),
  }
}

/** What a receipt proves: the leaf, and the salt that its content's hash was made with. */
export interface Proven {
  readonly leaf: string
  readonly salt: Buffer
  readonly checkpoint: Checkpoint
}

/** Checks a receipt with nothing but the log's public key. @returns a sentence when it does not hold. */
export function verifyReceipt(text: string, verifier: string): Proven | string {
  const receipt = parseReceipt(text)
  if (receipt === null) return 'invalid receipt: it does not begin with a C2SP tlog-proof header'
  const checkpoint = openCheckpoint(receipt.checkpoint, verifier)
  if (checkpoint === null) {
    return `the checkpoint is not signed by ${verifier.split('+')[0] ?? ''}, or was changed`
  }
  const { extra, index, proof } = receipt
  const leaf = extra.subarray(saltBytes)
  const root = rootOfProof(index, checkpoint.size, leafHash(leaf), proof)
  if (root === null || !root.equals(checkpoint.root)) {
    return `position ${index} is not what the signed log holds: the leaf or its proof was changed`
  }
  return { leaf: leaf.toString(), salt: extra.subarray(0, saltBytes), checkpoint }
}

function parseCheckpoint(text: string, origin: string): Checkpoint | null {
  const [name, size = '', root = ''] = text.split('\n')
  if (name !== origin || !/^\d{1,15}$/.test(size)) return null
  return { origin, size: Number(size), root: Buffer.from(root, 'base64') }
}

const keyHash = (origin: string, material: Uint8Array): Buffer =>
  createHash('sha256').update(`${origin}\n`).update(material).digest().subarray(0, 4)
