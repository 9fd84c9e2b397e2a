import { randomBytes } from 'node:crypto'

const poolBytes = 16 * 1024
let pool = Buffer.alloc(0)
let used = 0

/** Fills the first bytes of a salt or a nonce. They are drawn from the system many at a time: asking for each costs more than
 *  encrypting. */
export function fillRandom(target: Uint8Array, bytes: number): void {
  if (used + bytes > pool.length) {
    pool = randomBytes(poolBytes)
    used = 0
  }
  for (let offset = 0; offset < bytes; offset++) target[offset] = pool[used + offset] as number
  used += bytes
}
