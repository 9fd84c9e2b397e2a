import test from 'ava'

import {
  decodeAnswer,
  decodeResult,
  encodeCommand,
  encodeQuery,
  keyBytesMax,
  scanRowsMax,
  valueBytesMax,
} from '../../src/key-value/codec.js'
import type { KeyValueCommand, KeyValueResult } from '../../src/key-value/codec.js'
import { KeyValueMachine } from '../../src/key-value/machine.js'
import { asIndex, asTerm } from '../../src/base/ids.js'
import { SeededRandom, integerBetween } from '../../src/base/random.js'

/** A put, and behind its value so many arrays within arrays. */
function nestedPut(depth: number): Uint8Array {
  const put = Buffer.from(encodeCommand({ kind: 'put', key: 'a', value: Buffer.from('v') }))
  put[0] = 0x94
  return Buffer.concat([put, Buffer.alloc(depth, 0x91), Buffer.of(0xc0)])
}

class Store {
  readonly machine = new KeyValueMachine()
  #index = 0

  run(command: KeyValueCommand): KeyValueResult {
    return this.runBytes(encodeCommand(command))
  }

  runBytes(payload: Uint8Array): KeyValueResult {
    this.#index += 1
    const [result] = this.machine.apply([{ index: asIndex(this.#index), term: asTerm(1), payload }])
    return decodeResult(result ?? new Uint8Array(0))
  }

  put(key: string, value = key): KeyValueResult {
    return this.run({ kind: 'put', key, value: Buffer.from(value) })
  }

  value(key: string): string | null {
    const row = this.machine.get(key)
    return row === null ? null : Buffer.from(row.value).toString()
  }
}

test('a put tells the version before and after it', (t) => {
  const store = new Store()

  t.deepEqual(store.put('a'), { outcome: 'done', previousVersion: 0, version: 1 })
  t.deepEqual(store.put('a', 'again'), { outcome: 'done', previousVersion: 1, version: 2 })
  t.is(store.value('a'), 'again')
})

test('a delete leaves no version, also of a key that was not there', (t) => {
  const store = new Store()
  store.put('a')

  t.deepEqual(store.run({ kind: 'delete', key: 'a' }), {
    outcome: 'done',
    previousVersion: 1,
    version: 0,
  })
  t.deepEqual(store.run({ kind: 'delete', key: 'a' }), {
    outcome: 'done',
    previousVersion: 0,
    version: 0,
  })
  t.is(store.value('a'), null)
})

test('compare-and-set writes only at the expected version', (t) => {
  const store = new Store()
  const set = (expectedVersion: number, value: string | null): KeyValueResult =>
    store.run({
      kind: 'compare-and-set',
      key: 'a',
      expectedVersion,
      value: value === null ? null : Buffer.from(value),
    })

  t.deepEqual(set(0, 'one'), { outcome: 'done', previousVersion: 0, version: 1 })
  t.deepEqual(set(0, 'two'), { outcome: 'version-differs', previousVersion: 1, version: 1 })
  t.deepEqual(set(1, 'two'), { outcome: 'done', previousVersion: 1, version: 3 })
  t.is(store.value('a'), 'two')
  t.deepEqual(set(3, null), { outcome: 'done', previousVersion: 3, version: 0 })
  t.is(store.value('a'), null)
})

test('bytes that are no command are refused, the machine goes on', (t) => {
  const store = new Store()
  const longKey = 'k'.repeat(keyBytesMax + 1)

  t.is(store.runBytes(Uint8Array.of(0xc1)).outcome, 'refused')
  t.is(store.runBytes(new Uint8Array(0)).outcome, 'refused')
  t.is(store.runBytes(Buffer.from('not a command')).outcome, 'refused')
  t.throws(() => store.put(longKey), { code: 'ERR_TOO_LARGE' })
  t.throws(() => store.put('a', 'v'.repeat(valueBytesMax + 1)), { code: 'ERR_TOO_LARGE' })
  t.is(store.put('k'.repeat(keyBytesMax)).outcome, 'done')
})

test('key limits count UTF-8 bytes', (t) => {
  const store = new Store()

  t.is(store.put('é'.repeat(keyBytesMax / 2)).outcome, 'done')
  t.throws(() => store.put('é'.repeat(keyBytesMax / 2 + 1)), { code: 'ERR_TOO_LARGE' })
})

test('a value of any size and any bytes is a copy, and does not keep the batch alive that brought it', (t) => {
  const store = new Store()
  for (const valueBytes of [0, 1, 256, 4096, 4097, 50_000]) {
    const value = Buffer.from(Array.from({ length: valueBytes }, (_, at) => at % 256))
    const batch = Buffer.alloc(1_000_000)
    const command = encodeCommand({ kind: 'put', key: 'a', value })
    batch.set(command, 0)

    store.runBytes(batch.subarray(0, command.length))
    batch.fill(0)

    const stored = store.machine.get('a')?.value
    t.deepEqual(Buffer.from(stored ?? []), value)
    t.true((stored?.buffer.byteLength ?? Infinity) < 100_000)
  }
})

test('scans are ordered, bounded, and say when there is more', (t) => {
  const store = new Store()
  for (const key of ['b/2', 'a', 'b/1', 'c', 'b/3', 'b']) store.put(key)
  const keys = (range: object, limit = 100): readonly string[] =>
    store.machine.scan(range, limit).rows.map(({ key }) => key)

  t.deepEqual(keys({}), ['a', 'b', 'b/1', 'b/2', 'b/3', 'c'])
  t.deepEqual(keys({ prefix: 'b/' }), ['b/1', 'b/2', 'b/3'])
  t.deepEqual(keys({ from: 'b', to: 'b/2' }), ['b', 'b/1'])
  t.deepEqual(keys({ prefix: 'b', from: 'b/2' }), ['b/2', 'b/3'])
  t.deepEqual(keys({ from: 'x' }), [])
  t.deepEqual(keys({ from: 'c', to: 'a' }), [])
  t.like(store.machine.scan({ prefix: 'b' }, 2), { more: true })
  t.like(store.machine.scan({ prefix: 'b' }, 4), { more: false })
  t.is(store.machine.count({ prefix: 'b' }), 4)
  t.is(store.machine.count({ from: 'c', to: 'a' }), 0)
})

test('a scan answer is bounded in rows', (t) => {
  const store = new Store()
  for (let at = 0; at <= scanRowsMax; at++) store.put(`k${String(at).padStart(6, '0')}`)

  const { rows, more } = store.machine.scan({}, Number.MAX_SAFE_INTEGER)

  t.is(rows.length, scanRowsMax)
  t.true(more)
})

test('scans between random writes see what a sorted model sees', (t) => {
  const random = new SeededRandom(7)
  const store = new Store()
  const model = new Map<string, string>()

  for (let round = 0; round < 300; round++) {
    const key = `k${integerBetween(random, 0, 40)}`
    if (integerBetween(random, 0, 2) === 0) {
      store.run({ kind: 'delete', key })
      model.delete(key)
    } else {
      store.put(key, `v${round}`)
      model.set(key, `v${round}`)
    }
    if (round % 5 > 0) continue
    const rows = store.machine.scan({}, 100).rows
    t.deepEqual(
      rows.map((row) => [row.key, Buffer.from(row.value).toString()]),
      [...model].sort(([a], [b]) => (a < b ? -1 : 1)),
    )
  }
})

test('queries travel as bytes and unknown ones are refused', async (t) => {
  const store = new Store()
  store.put('a', 'one')
  const ask = async (request: Uint8Array): Promise<unknown> =>
    decodeAnswer(await store.machine.query(request))

  t.like(await ask(encodeQuery({ kind: 'get', key: 'a' })), { kind: 'get', row: { version: 1 } })
  t.deepEqual(await ask(encodeQuery({ kind: 'get', key: 'b' })), { kind: 'get', row: null })
  t.deepEqual(await ask(encodeQuery({ kind: 'count', range: {} })), { kind: 'count', count: 1 })
  t.like(await ask(encodeQuery({ kind: 'scan', range: { prefix: 'a' }, limit: 5 })), {
    kind: 'scan',
    more: false,
  })
  t.like(await ask(Buffer.from('nonsense')), { kind: 'refused' })
})

test('a count follows a table that grows by levels and shrinks again', (t) => {
  const store = new Store()
  const count = () => store.machine.count({ from: 'k1', to: 'k3' })
  for (let at = 0; at < 10_000; at++) store.put(`k${at}`)
  t.is(count(), 2_222)

  for (let at = 0; at < 10_000; at++) if (at % 100 > 0) store.run({ kind: 'delete', key: `k${at}` })

  t.is(count(), 22)
})

test('what is no command is refused before it is proposed', (t) => {
  const { machine } = new Store()
  const admit = (payload: Uint8Array) => () => machine.admit(payload, { bytesLeft: 1e6 })

  t.notThrows(admit(encodeCommand({ kind: 'delete', key: 'a' })))
  t.throws(admit(Buffer.from('5')), { code: 'ERR_COMMAND_INVALID' })
  t.throws(admit(nestedPut(5_000)), { code: 'ERR_COMMAND_INVALID' })
})

test('without memory left, what grows the state is refused; deletes and smaller values go on', (t) => {
  const store = new Store()
  store.put('a', 'a value')
  const put = (key: string, value: string) => () =>
    store.machine.admit(encodeCommand({ kind: 'put', key, value: Buffer.from(value) }), {
      bytesLeft: -1,
    })

  t.throws(put('b', ''), { code: 'ERR_STATE_FULL' })
  t.throws(put('a', 'a longer value'), { code: 'ERR_STATE_FULL' })
  t.notThrows(put('a', 'short'))
  t.notThrows(() => {
    store.machine.admit(encodeCommand({ kind: 'delete', key: 'b' }), { bytesLeft: -1 })
  })
})

test('the size of the state follows its rows', (t) => {
  const store = new Store()
  store.put('a', 'one')
  const { stateBytes } = store.machine

  store.put('b', 'two')
  store.put('b', 'longer')
  store.run({ kind: 'delete', key: 'b' })

  t.true(stateBytes > 0)
  t.is(store.machine.stateBytes, stateBytes)
})

/** Milliseconds for a write and a scan in a store of so many keys. It is the fastest of many, which nothing has interrupted. */
function scanAfterWrite(keyCount: number): number {
  const store = new Store()
  for (let at = 0; at < keyCount; at++) store.put(`k${at}`)
  const times = Array.from({ length: 300 }, (_, at) => {
    const startedAt = performance.now()
    store.put(`new${at}`)
    store.machine.scan({ from: `k${at}` }, 1)
    return performance.now() - startedAt
  })
  return Math.min(...times)
}

test('a scan after a write takes time for its rows, not for all that there are', (t) => {
  const few = scanAfterWrite(1_000)
  const many = scanAfterWrite(100_000)

  // With a structure that is put in order for each scan it is 100 times.
  t.true(many < 30 * few, `${many} ms with 100 times the keys, ${few} ms before`)
})

test('a subclass that overrides get decides what clients read', async (t) => {
  const machine = new (class extends KeyValueMachine {
    override get = () => null
  })()
  const payload = encodeCommand({ kind: 'put', key: 'a', value: Buffer.from('v') })
  machine.apply([{ index: asIndex(1), term: asTerm(1), payload }])

  const answer = await machine.query(encodeQuery({ kind: 'get', key: 'a' }))

  t.deepEqual(decodeAnswer(answer), { kind: 'get', row: null })
})
