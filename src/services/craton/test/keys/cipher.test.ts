import { randomBytes } from 'node:crypto'
import test from 'ava'
import { decrypt, encrypt } from '../../keys/cipher.js'

test('each encryption has a nonce of its own, also when the random pool is refilled', (t) => {
  const [key, plain] = [randomBytes(32), Buffer.from('event')]

  const sealed = Array.from({ length: 3_000 }, () => encrypt(key, plain))

  t.is(new Set(sealed.map((each) => each.toString('hex', 0, 12))).size, sealed.length)
  t.true(sealed.every((each) => decrypt(key, each).equals(plain)))
})
