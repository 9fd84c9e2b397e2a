import { randomBytes } from 'node:crypto'

const poolBytes = 16 * 1024
let pool = Buffer.alloc(0)
let used = 0

/** Random bytes for salts and nonces, drawn from the system many at a time: asking for each costs more than encrypting. */
export function randomBytesOf(bytes: number): Buffer {
  if (used + bytes > pool.length) {
    pool = randomBytes(poolBytes)
    used = 0
  }
  used += bytes
  return pool.subarray(used - bytes, used)
}
