import { createCipheriv, createDecipheriv } from 'node:crypto'
import { randomBytesOf } from './random.js'

const ivBytes = 12
const tagBytes = 16

/** AES-256-GCM with a random nonce: iv, ciphertext, tag. One key encrypts far fewer than 2^32 times. */
export function encrypt(key: Uint8Array, plain: Uint8Array): Buffer {
  const iv = randomBytesOf(ivBytes)
  const cipher = createCipheriv('aes-256-gcm', key, iv)
  return Buffer.concat([iv, cipher.update(plain), cipher.final(), cipher.getAuthTag()])
}

/** @throws when the key is another one, or a bit was changed. */
export function decrypt(key: Uint8Array, sealed: Uint8Array): Buffer {
  const decipher = createDecipheriv('aes-256-gcm', key, sealed.subarray(0, ivBytes))
  decipher.setAuthTag(sealed.subarray(sealed.length - tagBytes))
  const text = sealed.subarray(ivBytes, sealed.length - tagBytes)
  const plain = decipher.update(text)
  decipher.final()
  return plain
}
