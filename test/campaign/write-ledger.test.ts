import test from 'ava'

import { WriteLedger } from './write-ledger.js'

/** Acknowledges one write for each version. @returns the keys with their versions. */
function write(ledger: WriteLedger, ...versions: number[]): [string, number][] {
  return versions.map((version) => {
    const key = ledger.nextKey()
    ledger.acknowledge(key, version)
    return [key, version]
  })
}

const check = (ledger: WriteLedger, stored: [string, number][]): Promise<string | null> =>
  ledger.check(() => Promise.resolve(new Map(stored)))

const deliver = (ledger: WriteLedger, writes: [string, number][]): string | null =>
  ledger.checkDelivery(new Map(writes.map(([key, version]) => [version, key])))

test('a missing acknowledged write is reported', async (t) => {
  const ledger = new WriteLedger()
  const writes = write(ledger, 1, 2, 3)

  t.is(await check(ledger, writes), null)
  t.regex((await check(ledger, writes.slice(1))) ?? '', /1 of 3 acknowledged writes are missing/)
})

test('a rollback must keep the writes up to its index and remove the later ones', async (t) => {
  const ledger = new WriteLedger()
  const writes = write(ledger, 1, 2, 3)

  ledger.abandon(2, 'removed')

  t.is(await check(ledger, writes.slice(0, 2)), null)
  t.regex((await check(ledger, writes.slice(0, 1))) ?? '', /missing/)
  t.regex((await check(ledger, writes)) ?? '', /although it was abandoned/)
})

test('a forced recovery may keep or lose the later writes', async (t) => {
  const ledger = new WriteLedger()
  const writes = write(ledger, 1, 2)

  ledger.abandon(1, 'uncertain')

  t.is(await check(ledger, writes), null)
  t.is(await check(ledger, writes.slice(0, 1)), null)
})

test('a write that was reported as not applied must be absent', async (t) => {
  const ledger = new WriteLedger()
  const key = ledger.nextKey()

  ledger.refuse(key)

  t.regex((await check(ledger, [[key, 1]])) ?? '', /reported as not applied/)
})

test('a subscriber may lag, but must not skip a write', (t) => {
  const ledger = new WriteLedger()
  const writes = write(ledger, 1, 2, 3)

  t.is(deliver(ledger, writes.slice(0, 2)), null)
  t.regex(deliver(ledger, [writes[0]!, writes[2]!]) ?? '', /skipped 1 writes/)
})

test('a subscriber that resumes by index in another history has skipped writes', (t) => {
  const ledger = new WriteLedger()
  const before = write(ledger, 1, 2)
  ledger.abandon(1, 'removed')
  const after = write(ledger, 2, 3)

  t.is(deliver(ledger, before), null)
  t.regex(deliver(ledger, [...before, after[1]!]) ?? '', /skipped 1 writes/)
})
