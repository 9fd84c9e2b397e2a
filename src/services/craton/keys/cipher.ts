import { createCipheriv, createDecipheriv } from 'node:crypto'
import type { KeyObject } from 'node:crypto'
import { fillRandom } from './random.js'

const ivBytes = 12
const tagBytes = 16
/** Each call of `encrypt` fills it with a new nonce, and copies it. */
const iv = Buffer.alloc(ivBytes)
const noPrefix = new Uint8Array()

/** AES-256-GCM with a random nonce: iv, ciphertext, tag. One key encrypts far fewer than 2^32 times.
 *  @param prefix bytes that the result begins with. They are neither encrypted nor authenticated. */
export function encrypt(
  key: Uint8Array | KeyObject,
  plain: Uint8Array,
  prefix: Uint8Array = noPrefix,
): Buffer {
  fillRandom(iv, ivBytes)
  const cipher = createCipheriv('aes-256-gcm', key, iv)
  return Buffer.concat([prefix, iv, cipher.update(plain), cipher.final(), cipher.getAuthTag()])
}

/** @throws when the key is another one, or a bit was changed. */
export function decrypt(key: Uint8Array | KeyObject, sealed: Uint8Array): Buffer {
  const decipher = createDecipheriv('aes-256-gcm', key, sealed.subarray(0, ivBytes))
  decipher.setAuthTag(sealed.subarray(sealed.length - tagBytes))
  const text = sealed.subarray(ivBytes, sealed.length - tagBytes)
  const plain = decipher.update(text)
  decipher.final()
  return plain
}
