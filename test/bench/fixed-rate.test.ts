import { setTimeout as delay } from 'node:timers/promises'
import test from 'ava'
import { runFixedRate } from '../../bench/cluster/fixed-rate.js'

const loop = {
  perSecond: 1_000,
  clients: 4,
  warmUpMs: 20,
  measuredMs: 200,
  signal: new AbortController().signal,
  onMeasured: () => undefined,
}

test('an open loop sends its whole schedule without waiting for responses', async (t) => {
  const positions: number[] = []
  let release = (): void => undefined
  const released = new Promise<void>((resolve) => (release = resolve))

  const result = await runFixedRate({
    ...loop,
    request: (_, position) => {
      positions.push(position)
      return released
    },
    onMeasured: (edge) => {
      if (edge === 'end') release()
    },
  })

  t.deepEqual(positions, [...Array(220).keys()])
  t.like(result, { failed: 0, operations: 0 })
})

test('a stall of the generator is charged to every request that it delays', async (t) => {
  const result = await runFixedRate({
    ...loop,
    request: (_, position) => {
      if (position === 20) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 150)
      return Promise.resolve()
    },
  })

  // Of 200 requests, the first 100 were due at least 50 ms before the stall ended.
  t.true(result.p50Us >= 45_000, String(result.p50Us))
  t.true(result.p999Us >= 145_000, String(result.p999Us))
})

test('rejected requests are counted as failed', async (t) => {
  const result = await runFixedRate({
    ...loop,
    request: (client) => (client === 0 ? Promise.reject(new Error('busy')) : delay(1)),
  })

  t.is(result.failed, 50)
})

test('a rate that cannot be reached ends on time and reports the unsent requests', async (t) => {
  const result = await runFixedRate({ ...loop, perSecond: 1e9, request: () => Promise.resolve() })

  t.true(result.failed > 1e8)
})
