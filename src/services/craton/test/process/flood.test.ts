import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { get, request } from 'node:http'
import test from 'ava'
import type { ExecutionContext } from 'ava'
import { until } from 'clustor/testing'
import { Bench, startServer } from './harness.js'

async function start(t: ExecutionContext, settings = {}) {
  const bench = await Bench.create(t)
  const started = await startServer(t, bench, `${bench.directory}/data`, settings)
  return { ...started, url: `${started.endpoint}/v1/tenants/1` }
}

const post = async (url: string, body: string, timeoutMs = 30_000): Promise<string> =>
  (await fetch(url, { method: 'POST', body, signal: AbortSignal.timeout(timeoutMs) })).text()

/** @returns how far the memory of a process has risen since, at its peak, in MiB. */
function watchMemory(pid = 0): () => number {
  const peak = () =>
    Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]) >> 10
  writeFileSync(`/proc/${pid}/clear_refs`, '5')
  const before = peak()
  return () => peak() - before
}

test('clients that do not read cost little memory, and those that do get every event', async (t) => {
  const { client, url, server } = await start(t)
  const count = 80
  for (let made = 0; made < count; made += 1)
    await client.append({ events: [{ subject: 'a', type: 'Large', data: 'x'.repeat(400_000) }] })
  const growth = watchMemory(server.child.pid)

  const deaf = Array.from({ length: 12 }, (_, order) =>
    get(`${url}/events${order % 4 < 2 ? '?stream=a' : ''}`, {
      headers: { accept: order % 2 === 0 ? 'text/event-stream' : '*/*' },
    }).on('error', () => undefined),
  )
  await Promise.all(deaf.map((call) => once(call, 'response')))

  const positions = Array.from({ length: count }, (_, position) => String(position))
  t.deepEqual(
    (await client.read({ stream: 'a' })).map(({ position }) => position),
    positions,
  )
  t.like(await client.call('GET', '/v1/tenants/1/events?after=4&limit=3'), {
    events: [{ position: '5' }, { position: '6' }, { position: '7' }],
    next: '7',
  })
  t.true(growth() < 250, `${growth()} MiB`)
  for (const call of deaf) call.destroy()
})

test('a truncated body and a huge batch are refused at once', async (t) => {
  const { url } = await start(t)

  t.regex(
    await post(`${url}/events`, `{"events":[{"data":"card 4111111111111111 ${'x'.repeat(60)}`),
    /invalid JSON/,
  )
  t.regex(
    await post(
      `${url}/events`,
      JSON.stringify({ events: Array(500_000).fill({ subject: 'a', type: 'T' }) }),
    ),
    /at most 10000 at a time/,
  )
})

test('a huge result is refused, and queries whose clients have left are not run', async (t) => {
  const { client, url } = await start(t)
  const huge = client.sql(`SELECT repeat('x', 100000) FROM generate_series(1, 700)`)
  await t.throwsAsync(
    huge.then(() => 'answered'),
    { code: 'limit_exceeded' },
  )
  const slow = JSON.stringify({ sql: 'SELECT pg_sleep(1)' })

  await Promise.allSettled(Array.from({ length: 100 }, () => post(`${url}/sql`, slow, 2_000)))

  t.regex(await post(`${url}/sql`, '{"sql":"SELECT 7 * 6"}'), /42/)
})

test('a connection beyond the limit is logged and counted', async (t) => {
  const { url, metrics, server } = await start(t, {
    CRATON_SERVER_MAX_CONNECTIONS: '1',
    CRATON_LOG_LEVEL: 'warn',
  })
  const subscriber = await fetch(`${url}/events`, { headers: { accept: 'text/event-stream' } })

  await once(get(`${url}/events`), 'error')

  t.regex(await (await fetch(metrics)).text(), /vdb_errors_total\{type="max_connections"\} 1/)
  await until(() => server.stderr.includes('server.max_connections'))
  await subscriber.body?.cancel()
})

for (const [method, path, statusCode] of [
  ['GET', '/status', 200],
  ['POST', '/nowhere', 404],
] as const) {
  test(`unfinished bodies of ${method} ${path}, which needs no key, keep no append out`, async (t) => {
    const { endpoint, url } = await start(t)
    const part = Buffer.alloc(1024 * 1024)
    const headers = { 'content-length': part.length + 1 }
    const calls = Array.from({ length: 40 }, () =>
      request(endpoint + path, { method, headers, signal: AbortSignal.timeout(30_000) }),
    )
    const answers = Promise.all(calls.map((call) => once(call, 'response')))
    for (const call of calls) call.on('error', () => undefined).write(part)
    const events = [{ subject: 'a', type: 'Large', data: 'x'.repeat(900_000) }]

    t.like((await answers)[0], [{ statusCode }])
    t.regex(await post(`${url}/events`, JSON.stringify({ events })), /"position"/)
    for (const call of calls) call.destroy()
  })
}
