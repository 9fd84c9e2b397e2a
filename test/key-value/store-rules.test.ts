import { Readable } from 'node:stream'

import test from 'ava'

import { asIndex, asTerm } from '../../src/base/ids.js'
import { integerBetween, SeededRandom } from '../../src/base/random.js'
import { hasCode } from '../../src/key-value/calls.js'
import { KeyValueClient } from '../../src/key-value/client.js'
import { encodeExtendedCommand, leaseKeysMax } from '../../src/key-value/extended-commands.js'
import type { ExtendedCommand } from '../../src/key-value/extended-commands.js'
import { detachedHost } from '../../src/key-value/host.js'
import type { KeyValueHost } from '../../src/key-value/host.js'
import { KeyValueMachine } from '../../src/key-value/machine.js'
import type { Transaction } from '../../src/key-value/transaction.js'
import type { Watch } from '../../src/key-value/watch.js'

/** A machine with a client straight on top. It does not lead, so nothing expires unless a test says so. */
class Bench {
  machine: KeyValueMachine
  index = 0
  bytesLeft = Infinity
  readonly log: Uint8Array[] = []
  readonly #host: KeyValueHost
  readonly store = new KeyValueClient({
    propose: (payload) =>
      new Promise((resolve) => {
        this.machine.admit(payload, this)
        resolve({ result: this.apply(payload) })
      }),
    query: async (request) => this.machine.query(request),
  })

  constructor(host: Partial<KeyValueHost> = {}) {
    this.#host = { ...detachedHost, gateRefusal: () => null, ...host }
    this.machine = this.#fresh()
  }

  apply(payload: Uint8Array): Uint8Array {
    this.log.push(payload)
    return this.machine.apply([{ index: asIndex(++this.index), term: asTerm(1), payload }])[0]!
  }

  run(command: ExtendedCommand): void {
    this.apply(encodeExtendedCommand(command))
  }

  async snapshot(): Promise<Buffer> {
    const chunks: Uint8Array[] = []
    const at = { index: asIndex(this.index), signal: new AbortController().signal }
    for await (const chunk of this.machine.snapshot(at)) chunks.push(chunk)
    return Buffer.concat(chunks)
  }

  /** Goes on in another machine, from a snapshot that arrives in odd pieces. */
  async restart(): Promise<void> {
    const bytes = await this.snapshot()
    const next = this.#fresh()
    await next.restore(Readable.from(piecesOf(bytes)), { index: this.index })
    const old = this.machine
    this.machine = next
    old.close()
  }

  get keys(): string[] {
    return this.machine.scan({}, 2_000).rows.map(({ key }) => key)
  }

  #fresh(): KeyValueMachine {
    const machine = new KeyValueMachine()
    machine.attach(this.#host)
    return machine
  }
}

function* piecesOf(bytes: Buffer): Generator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += 997) yield bytes.subarray(at, at + 997)
}

async function take(watch: Watch, count: number): Promise<string[]> {
  const seen: string[] = []
  for await (const { type, key, value, version, isLast } of watch) {
    seen.push(`${version} ${type} ${key}${value ? `=${String(value)}` : ''}${isLast ? '' : ' …'}`)
    if (seen.length === count) break
  }
  return seen
}

const lasting = { ttlMs: 3_600_000, keepAlive: false }

test('a transaction runs one branch in order, and its gets see its writes', async (t) => {
  const { store } = new Bench()
  await store.put('a', '1')
  const move: Transaction = {
    if: [
      { key: 'a', version: 1 },
      { key: 'b', exists: false },
    ],
    then: [{ get: 'a' }, { delete: 'a' }, { put: 'b', value: '2' }, { get: 'a' }, { get: 'b' }],
    else: [{ get: 'b' }],
  }

  const first = await store.transaction(move)
  const second = await store.transaction(move)

  const shown = ({ results }: typeof first) =>
    results.map((each) => [each.previousVersion, each.version, each.value?.toString() ?? null])
  t.like(first, { succeeded: true, version: 2 })
  t.deepEqual(shown(first), [
    [1, 1, '1'],
    [1, 0, null],
    [0, 2, null],
    [0, 0, null],
    [2, 2, '2'],
  ])
  t.false(second.succeeded)
  t.deepEqual(shown(second), [[2, 2, '2']])
})

test('conditions order versions and values, and a missing key fails every test of its value', async (t) => {
  const { store } = new Bench()
  await store.put('a', 'm')
  const holds = async (condition: NonNullable<Transaction['if']>[number]) =>
    (await store.transaction({ if: [condition] })).succeeded

  for (const is of ['=', '!=', '<', '>'] as const) {
    t.is(await holds({ key: 'a', value: 'm', is }), is === '=')
    t.is(await holds({ key: 'a', value: 'z', is }), is === '!=' || is === '<')
    t.is(await holds({ key: 'a', version: 0, is }), is === '!=' || is === '>')
    t.false(await holds({ key: 'none', value: '', is }))
  }
})

test('a malformed transaction is refused before it is proposed', async (t) => {
  const bench = new Bench()
  const invalid: unknown[] = [
    null,
    { iff: [] },
    { if: {} },
    { if: [{ key: 'a' }] },
    { if: [{ key: 'a', version: undefined }] },
    { if: [{ key: 'a', version: 1, value: 'x' }] },
    { if: [{ key: 'a', version: 1, is: '>=' }] },
    { if: [{ key: 'a', exists: 'no' }] },
    { then: [{ put: 'a' }] },
    { then: [{ put: 'a', value: 'x', ttl: 1000 }] },
    { then: [{ put: 'a', value: 'x', ttlMs: 0 }] },
    { then: [{ put: 'a', value: 'x', ttlMs: 1000, lease: 1 }] },
    { else: [{ put: 'a', value: 'x' }, { delete: 'a' }] },
  ]

  for (const transaction of invalid) {
    const code = 'ERR_INVALID_ARGUMENT'
    await t.throwsAsync(bench.store.transaction(transaction as Transaction), { code })
  }
  const many = Array.from({ length: 129 }, () => ({ get: 'a' }))
  await t.throwsAsync(bench.store.transaction({ then: many }), { code: 'ERR_TOO_LARGE' })
  t.is(bench.index, 0)
})

test('a transaction that cannot finish changes nothing', async (t) => {
  const bench = new Bench()
  const { store } = bench
  await store.put('big', Buffer.alloc(1024 * 1024))
  const lease = await store.lease(lasting)
  for (let at = 0; at < leaseKeysMax; at++) await store.put(`l/${at}`, '', { lease })
  const first = { put: 'first', value: 'x' }
  const gets = [{ get: 'big' }, { get: 'big' }, { get: 'big' }]

  await t.throwsAsync(store.transaction({ then: [first, { put: 'b', value: '', lease: 9999 }] }), {
    code: 'ERR_LEASE_EXPIRED',
  })
  await t.throwsAsync(store.transaction({ then: [first, { put: 'b', value: '', lease }] }), {
    code: 'ERR_TOO_LARGE',
  })
  await t.throwsAsync(store.transaction({ then: [first, ...gets] }), { code: 'ERR_TOO_LARGE' })

  t.is(await store.get('first'), null)
  await t.notThrowsAsync(store.put('l/0', 'again', { lease }))
})

test('an expiry has no effect on a lease that was renewed, or a key that was rewritten, before it', async (t) => {
  const bench = new Bench()
  const { store } = bench
  const lease = await store.lease(lasting)
  await store.put('shared', 'x', { lease })
  const own = await store.put('own', 'x', lasting)
  const kept = await store.put('kept', 'x', lasting)

  await lease.renew()
  const again = await store.put('own', 'y', lasting)
  await store.put('kept', 'permanent')
  const stale = [[lease.id, lease.id] as const, ['own', own.version] as const]
  bench.run({ kind: 'expire', leases: [...stale, ['kept', kept.version]] })
  t.deepEqual(bench.keys, ['kept', 'own', 'shared'])

  const due = [[lease.id, again.version - 1] as const, ['own', again.version] as const]
  bench.run({ kind: 'expire', leases: due })
  t.deepEqual(bench.keys, ['kept'])
  await t.throwsAsync(lease.renew(), { code: 'ERR_LEASE_EXPIRED' })
  t.true(lease.signal.aborted)
  await store.delete('kept')
  t.is(bench.machine.stateBytes, 0)
})

test('only the leader itself may propose an expiry or a checkpoint', (t) => {
  const { machine } = new Bench()

  for (const command of [
    { kind: 'expire', leases: [[1, 1]] },
    { kind: 'checkpoint', previous: 0 },
  ] as const) {
    t.throws(() => machine.admit(encodeExtendedCommand(command), { bytesLeft: Infinity }), {
      code: 'ERR_COMMAND_INVALID',
    })
  }
})

test('checkpoints carry the used part of a long TTL over a restart, and never too much', async (t) => {
  const bench = new Bench()
  await bench.store.put('a', 'x', lasting)
  const minutesLeft = async () =>
    Math.round((await bench.store.timeToLive('a'))!.remainingMs / 60_000)

  bench.run({ kind: 'checkpoint', previous: 0 })
  t.is(await minutesLeft(), 60)
  for (const previous of [1, 2, 2, 0, 3]) bench.run({ kind: 'checkpoint', previous })
  await bench.restart()

  t.is(await minutesLeft(), 57)
})

test('a full store refuses what grows it, and still renews and revokes', async (t) => {
  const bench = new Bench()
  const { store } = bench
  const lease = await store.lease(lasting)
  await store.put('a', 'long value', { lease })
  bench.bytesLeft = -1

  await t.throwsAsync(store.put('b', 'x', lasting), { code: 'ERR_STATE_FULL' })
  await t.throwsAsync(store.lock('x'), { code: 'ERR_STATE_FULL' })
  await store.put('a', 'short', { lease })
  await lease.renew()
  await lease.revoke()

  t.deepEqual(bench.keys, [])
})

test('behind a closed gate the new commands are refused, and snapshots keep the released layout', async (t) => {
  const bench = new Bench({ gateRefusal: () => detachedHost.gateRefusal() })
  const { store } = bench
  await store.put('a', '1')

  for (const call of [store.put('a', '2', lasting), store.transaction({}), store.lock('x')]) {
    await t.throwsAsync(call, { code: 'ERR_GATE_CLOSED' })
  }

  t.is((await bench.snapshot())[0], 1)
  t.deepEqual(await take(store.watch('a', { after: 0 }), 1), ['1 put a=1'])
  await bench.restart()
  await t.throwsAsync(take(store.watch('a', { after: 0 }), 1), { code: 'ERR_INDEX_COMPACTED' })
})

test('a watch shows what changed, and nothing for a failed or empty write', async (t) => {
  const bench = new Bench()
  const { store } = bench
  await store.put('p/a', '1')
  await store.compareAndSet('p/a', 0, 'lost')
  await store.delete('p/none')
  await store.put('q', 'elsewhere')
  const lease = await store.lease(lasting)
  const then = ['p/c', 'p/b'].map((put) => ({ put, value: '2', lease }))
  await store.transaction({ then })
  await bench.restart()
  await lease.revoke()

  t.deepEqual(await take(store.watch({ prefix: 'p/' }, { after: 0 }), 5), [
    '1 put p/a=1',
    '6 put p/c=2 …',
    '6 put p/b=2',
    '7 delete p/b …',
    '7 delete p/c',
  ])
  t.deepEqual(await take(store.watch('p/c', { after: 6 }), 1), ['7 delete p/c'])
})

test('many waiting watches each wake for their own key, without waiting for a timer', async (t) => {
  const { store } = new Bench({ leads: () => true })
  const watches = Array.from({ length: 40 }, (_, at) => store.watch(`k${at}`, { after: 0 }))
  const turn = () => new Promise((resolve) => setImmediate(resolve, 'not woken'))
  await turn()

  for (const [at, watch] of watches.entries()) {
    await store.put(`k${at}`, 'x')
    t.deepEqual(await Promise.race([take(watch, 1), turn()]), [`${at + 1} put k${at}=x`])
  }
})

test('a consumer that falls behind gets an unbroken beginning, then an error', async (t) => {
  const { store } = new Bench({ changeBytesMax: () => 1024 * 1024 })
  const watch = store.watch('a', { after: 0 })
  for (let at = 0; at < 100; at++) {
    await store.put('a', Buffer.alloc(256 * 1024))
    await new Promise(setImmediate)
  }

  const versions: number[] = []
  const reading = async () => {
    for await (const { version } of watch) versions.push(version)
  }

  await t.throwsAsync(reading, { code: 'ERR_INDEX_COMPACTED' })
  t.deepEqual(
    versions,
    Array.from({ length: 16 }, (_, at) => at + 1),
  )
  t.is(watch.version, 16)
})

test('changes of every size come back whole while their buffers are used again', async (t) => {
  const random = new SeededRandom(7)
  const bench = new Bench({ changeBytesMax: () => 1024 * 1024 })
  const watch = bench.store.watch({}, { after: 0 })
  const sizes = [0, 1, 100, 4_096, 4_097, 30_000]

  for (let round = 0; round < 40; round++) {
    const then = Array.from({ length: 40 }, (_, at) => ({
      put: `${at}`.padEnd(integerBetween(random, 0, 1) * 1_000, 'k') + '😀',
      value: Buffer.alloc(sizes[integerBetween(random, 0, 5)]!, round + at),
    }))
    const { version } = await bench.store.transaction({ then })
    if (round === 30) await bench.restart()

    for (const { put, value } of then) {
      const change = (await watch.next()).value!
      t.true(change.key === put && change.version === version && value.equals(change.value!))
    }
  }
  watch.close()
})

test('a watch refuses options and ranges that it would misread', (t) => {
  const { store } = new Bench()
  const code = 'ERR_INVALID_ARGUMENT'

  t.throws(() => store.watch('a', { from: 3 } as never), { code })
  t.throws(() => store.watch('a', { after: -1 }), { code })
  t.throws(() => store.watch({ key: 'a' } as never), { code })
  t.throws(() => store.watch({ prefix: 7 } as never), { code })
  t.throws(() => store.watch('a', { after: { version: undefined, history: undefined } }), { code })
})

async function fill(bench: Bench, value: string): Promise<void> {
  for (let at = 0; at < 4_500; at++) await bench.store.put(`k${1e4 + at}`, value)
}

test('a scan of several pages shows the moment of its first page', async (t) => {
  const bench = new Bench()
  await fill(bench, 'old')
  const scan = bench.store.scan()

  const values = [(await scan.next()).value!.value.toString()]
  await fill(bench, 'new')
  await bench.store.delete('k14499')
  for await (const { value } of scan) values.push(value.toString())

  t.deepEqual([values.length, new Set(values).size, scan.version], [4_500, 1, 4_500])
})

test('a scan whose moment is gone goes on without a version, or fails if it must be consistent', async (t) => {
  const bench = new Bench()
  await fill(bench, 'old')
  const scans = [bench.store.scan(), bench.store.scan({}, { consistent: true })] as const
  const rest = async (scan: (typeof scans)[number]) => {
    let count = 0
    for await (const _ of scan) count += 1
    return count
  }
  for (const scan of scans) await scan.next()

  await bench.restart()

  t.is(await rest(scans[0]), 4_499)
  t.is(scans[0].version, undefined)
  await t.throwsAsync(rest(scans[1]), { code: 'ERR_SCAN_INTERRUPTED' })
})

test('scans that are left early do not use up the views', async (t) => {
  const bench = new Bench()
  await fill(bench, 'x')

  for (let at = 0; at < 70; at++) for await (const _ of bench.store.scan()) break

  t.is((await bench.store.list()).rows.length, 4_500)
})

test('a machine that restarts from snapshots ends as one that applied the whole log, damaged commands included', async (t) => {
  const random = new SeededRandom(33)
  const pick = (max: number) => integerBetween(random, 0, max)
  const bench = new Bench()
  const { store } = bench
  const ids = [1]
  const steps: (() => unknown)[] = [
    () => store.put(`k${pick(9)}`, `v${pick(99)}`),
    () => store.put(`k${pick(9)}`, 'own', lasting),
    () => store.put(`k${pick(9)}`, 'shared', { lease: ids.at(-1 - (pick(ids.length - 1) % 3))! }),
    () => store.delete(`k${pick(9)}`),
    async () => ids.push((await store.lease(lasting)).id),
    () => store.renewLease(ids.at(-1)!),
    () => store.revokeLease(ids[pick(ids.length - 1)]!),
    () => bench.run({ kind: 'expire', leases: [[`k${pick(9)}`, bench.index - pick(2)]] }),
    () => {
      const damaged = Buffer.from(bench.log[pick(bench.log.length - 1)]!)
      damaged[pick(damaged.length - 1)] = pick(255)
      bench.apply(damaged)
    },
  ]
  await store.lease(lasting)
  await store.put('k0', 'first')
  for (let at = 1; at <= 3_000; at++) {
    try {
      await steps[pick(steps.length - 1)]!()
    } catch (error) {
      if (!hasCode(error, 'ERR_LEASE_EXPIRED')) throw error
    }
    if (at % 300 === 0) await bench.restart()
  }

  const replayed = new Bench()
  for (const payload of bench.log) replayed.apply(payload)

  t.true((await replayed.snapshot()).equals(await bench.snapshot()))
  t.is(replayed.machine.stateBytes, bench.machine.stateBytes)
})

test('a watch fails instead of skipping changes when a wrapper restores a snapshot without its index', async (t) => {
  const bench = new Bench(detachedHost)
  const { version } = await bench.store.put('a', '1')
  await bench.store.delete('a')
  await bench.machine.restore(Readable.from([await bench.snapshot()]))
  await bench.store.put('b', '2')

  using watch = bench.store.watch({}, { after: version })

  await t.throwsAsync(watch.next(), { code: 'ERR_INDEX_COMPACTED' })
})

test('a misspelt option of a lease is refused', async (t) => {
  const options = { ttlMs: 1_000, keepalive: false }

  await t.throwsAsync(new Bench().store.lease(options), {
    message: /no option keepalive .did you mean keepAlive/,
  })
})
