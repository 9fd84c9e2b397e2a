import { createCipheriv, createDecipheriv, createHash } from 'node:crypto'
import type { KeyObject } from 'node:crypto'

import { adopt, isLent, lendJoined } from '../os/lent-bytes.js'
import { corrupt, toHex } from './manifest.js'
import type { ManifestChunk } from './manifest.js'

const tagBytes = 16

/** Encrypts and opens the chunks of one snapshot, or leaves them as they are when it has no key.
 *
 *  The key belongs to the snapshot alone, so the number of a chunk is its nonce; the length is bound by the digest. The result for lent
 *  bytes is lent too. */
export class ChunkCipher {
  readonly #key: KeyObject | null

  constructor(key: KeyObject | null) {
    this.#key = key
  }

  seal(position: number, plain: Uint8Array): Uint8Array {
    if (this.#key === null) return plain
    const cipher = createCipheriv('aes-256-gcm', this.#key, nonceOf(position))
    const encrypted = cipher.update(plain)
    const parts = [encrypted, cipher.final(), cipher.getAuthTag()]
    if (!isLent(plain)) return Buffer.concat(parts)
    adopt(encrypted)
    return lendJoined(parts)
  }

  /** @throws ERR_SNAPSHOT_CORRUPT when these are not the bytes that the manifest names. */
  open(position: number, stored: Uint8Array, expected: ManifestChunk): Uint8Array {
    const plain = this.decrypt(position, stored)
    if (plain?.length === expected.len && digestOf(plain) === expected.digest) return plain
    throw corrupt(`chunk ${expected.chunk_id} does not match its manifest`, {
      chunk: position,
    })
  }

  /** The plain bytes, or null when these were not encrypted with this key under this number. */
  decrypt(position: number, stored: Uint8Array): Uint8Array | null {
    if (this.#key === null) return stored
    if (stored.length < tagBytes) return null
    const decipher = createDecipheriv('aes-256-gcm', this.#key, nonceOf(position))
    decipher.setAuthTag(stored.subarray(-tagBytes))
    const plain = decipher.update(stored.subarray(0, -tagBytes))
    if (isLent(stored)) adopt(plain)
    try {
      decipher.final()
      return plain
    } catch {
      return null
    }
  }
}

export const digestOf = (bytes: Uint8Array): string =>
  toHex(createHash('sha256').update(bytes).digest())

function nonceOf(position: number): Buffer {
  const nonce = Buffer.alloc(12)
  nonce.writeUInt32BE(position, 8)
  return nonce
}
