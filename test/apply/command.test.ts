import test from 'ava'

import {
  decodeProposal,
  decodeSessionCommand,
  encodeSessionCommand,
} from '../../src/apply/command.js'
import { Refused } from '../../src/apply/refusal.js'
import { asIndex } from '../../src/base/ids.js'
import { encodeProposal, encodeRefused } from '../support/entries.js'

const payload = Buffer.from('payload')

test('a command without a session is two header bytes and the payload', (t) => {
  const bytes = encodeProposal(payload, null)

  t.is(Buffer.from(bytes).toString('hex'), `0100${payload.toString('hex')}`)
  t.deepEqual(decodeProposal(bytes), { stamp: null, refusal: null, payload })
})

test('a command with a session carries three little-endian positions', (t) => {
  const stamp = { session: asIndex(0x0102), sequence: 3, acknowledgedSequence: 2 }

  const bytes = encodeProposal(payload, stamp)

  t.is(
    Buffer.from(bytes).toString('hex'),
    `01010201000000000000030000000000000002${'00'.repeat(7)}${payload.toString('hex')}`,
  )
  t.deepEqual(decodeProposal(bytes), { stamp, refusal: null, payload })
})

test('a refused proposal keeps its place in the session, and says why', (t) => {
  const stamp = { session: asIndex(1), sequence: 3, acknowledgedSequence: 2 }
  const refusal = new Refused('ERR_STATE_FULL', 'no room', { bytesLeft: -1 })

  const decoded = decodeProposal(encodeRefused(refusal, stamp))

  t.deepEqual(decoded.stamp, stamp)
  t.deepEqual(decoded.refusal, refusal)
})

test('positions above 32 bits survive', (t) => {
  const big = Number.MAX_SAFE_INTEGER
  const stamp = { session: asIndex(big), sequence: big - 1, acknowledgedSequence: 2 ** 32 + 7 }

  t.deepEqual(decodeProposal(encodeProposal(payload, stamp)).stamp, stamp)
})

test('an empty payload stays empty', (t) => {
  t.is(decodeProposal(encodeProposal(new Uint8Array(0), null)).payload.length, 0)
})

test('an unknown version or flag stops the replica instead of being skipped', (t) => {
  t.throws(() => decodeProposal(Uint8Array.of(2, 0)), { code: 'ERR_FORMAT_NEWER' })
  t.throws(() => decodeProposal(Uint8Array.of(1, 2)), { code: 'ERR_FORMAT_NEWER' })
  t.throws(() => decodeSessionCommand(Uint8Array.of(1, 9)), { code: 'ERR_FORMAT_NEWER' })
})

test('bytes that end too early are refused', (t) => {
  const full = encodeProposal(new Uint8Array(0), {
    session: asIndex(1),
    sequence: 1,
    acknowledgedSequence: 0,
  })

  t.throws(() => decodeProposal(full.subarray(0, 25)), { code: 'ERR_LOG_CORRUPT' })
  t.throws(() => decodeProposal(new Uint8Array(1)), { code: 'ERR_LOG_CORRUPT' })
  t.throws(() => decodeSessionCommand(Uint8Array.of(1, 2, 0)), { code: 'ERR_LOG_CORRUPT' })
})

test('session commands carry their limits or their session', (t) => {
  const open = {
    kind: 'open-session',
    limits: { sessionsMax: 4096, answersMax: 0xffff_ffff },
    owner: null,
  } as const
  const owned = { ...open, owner: 'ab'.repeat(16) } as const
  const close = { kind: 'close-session', session: asIndex(2 ** 40) } as const

  const bytes = encodeSessionCommand(open)

  t.is(Buffer.from(bytes).toString('hex'), '010100100000ffffffff')
  t.deepEqual(decodeSessionCommand(bytes), open)
  t.is(encodeSessionCommand(owned).length, 26)
  t.deepEqual(decodeSessionCommand(encodeSessionCommand(owned)), owned)
  t.deepEqual(decodeSessionCommand(encodeSessionCommand(close)), close)
})
