import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { buffer } from 'node:stream/consumers'
import test from 'ava'
import { defaultLimits } from '../agents/deploy.js'
import { fetchGranted } from '../agents/fetch.js'
import type { FetchOptions } from '../agents/fetch.js'
import { WorkerPool } from '../sandbox/pool.js'
import type { Call } from '../sandbox/protocol.js'
import { unpackScript } from '../sandbox/script-format.js'
import { deployScript, playTurn, startedAt } from './support/script.js'
import type { Played } from './support/script.js'

const pool = new WorkerPool(1)

/** Echoes a request; `/to?status=…&location=…` redirects. */
const server = createServer((request, response) => {
  const { pathname, searchParams } = new URL(request.url ?? '', 'http://host')
  const { 'content-type': type = '', authorization = '' } = request.headers
  if (pathname === '/silent') return
  if (pathname === '/to') {
    const location = searchParams.get('location') ?? ''
    response.writeHead(Number(searchParams.get('status')), { location }).end()
    return
  }
  response.setHeader('set-cookie', ['a=1', 'b=2'])
  response.setHeader('x-request', `${request.method} ${authorization}`.trim())
  if (type !== '') response.setHeader('content-type', type)
  buffer(request).then(
    (body) => response.end(body),
    () => response.destroy(),
  )
})
await once(server.listen(0, '127.0.0.1'), 'listening')
const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`

test.after.always(async () => {
  server.close().closeAllConnections()
  await pool.close()
})

const answer = (call: Call): unknown =>
  call.op !== 'fetch' || call.url.endsWith('/never')
    ? undefined
    : fetchGranted({ name: 'agent', hosts: [origin] }, call, 'key')

const sourceOf = (body: string): string =>
  `export default async (message, ctx) => { const origin = '${origin}'; ${body} }`

async function play(body: string): Promise<Played> {
  return playTurn(pool, await deployScript(pool, sourceOf(body)), { answer })
}

/** Each of these must give what it gives in Node.js. */
const programs = {
  URL: `const url = new URL('../b?x=1 2#top', 'https://bücher.example:443/a/c')
    url.searchParams.append('y', 'é&')
    return [url.href, URL.canParse('no'), [...new URLSearchParams('a=1&a=2')]]`,
  'text codecs': `const bytes = new TextEncoder().encode('né😀\\ud800'), decoder = new TextDecoder()
    return [[...bytes], [...bytes].map((byte) => decoder.decode(Uint8Array.of(byte), { stream: true })), atob(btoa('ÿ'))]`,
  streams: `const parts = []
    const upper = new TransformStream({ transform: (text, out) => out.enqueue(text.toUpperCase()) })
    const stream = new Response('é'.repeat(9000)).body.pipeThrough(new TextDecoderStream()).pipeThrough(upper)
    for await (const part of stream) parts.push(part)
    return parts.join('')`,
  structuredClone: `const given = { map: new Map([[1, new Date(5)]]), bytes: Uint8Array.of(1) }
    given.again = given
    const copy = structuredClone(given)
    return [copy !== given, copy.again === copy, +copy.map.get(1), copy.bytes[0]]`,
  AbortController: `const controller = new AbortController(), any = AbortSignal.any([controller.signal]), heard = []
    any.addEventListener('abort', ({ type }) => heard.push(type))
    controller.abort(); controller.abort('again')
    return [heard, any.reason.name, await fetch(origin, { signal: any }).catch(({ name }) => name)]`,
  'order of timers': `const order = []
    await new Promise((resolve) => {
      setTimeout((word) => order.push(word), 0, 'soon')
      clearTimeout(setTimeout(() => order.push('cleared'), 5))
      setTimeout(() => order.push('later'), 20)
      setTimeout(resolve, 30)
      queueMicrotask(() => order.push('first'))
    })
    return order`,
  'hashes and HMAC': `const data = new TextEncoder().encode('é'), { subtle } = crypto
    const key = await subtle.importKey('raw', data, { name: 'HMAC', hash: 'SHA-256' }, false, ['sign', 'verify'])
    const signature = await subtle.sign('HMAC', key, data)
    return [[...new Uint8Array(await subtle.digest('SHA-512', data))], [...new Uint8Array(signature)],
      await subtle.verify('HMAC', key, signature, data), await subtle.verify('HMAC', key, signature.slice(0, 8), data)]`,
  'locales and time zones': `const zone = { timeZone: 'Asia/Tokyo' }
    return [(1234.5).toLocaleString('de-DE'), new Date(0).toLocaleTimeString('en-US', zone), new Date(0).toLocaleString('de-DE', zone),
      new Date(0).toLocaleDateString('fr', { ...zone, month: 'long' }), ['z', 'ä'].sort((a, b) => a.localeCompare(b, 'de')),
      [NaN, 5n].map(Intl.NumberFormat('en').format), new Intl.DateTimeFormat('en', zone).formatToParts(0),
      await (async () => new Date(0).toLocaleString('en', { timeZone: 'Nowhere' }))().catch(({ name }) => name)]`,
  'binary bodies': `const all = []
    for (const length of [0, 1, 2, 3, 256]) {
      const body = Uint8Array.from({ length }, (_, at) => 255 - at)
      all.push([...new Uint8Array(await (await fetch(origin, { method: 'post', body })).arrayBuffer())])
    }
    return all`,
  'a byte order mark': `const response = await fetch(origin, { method: 'POST', body: '\\ufeff{"a":"é"}' })
    return [await response.clone().json(), [...new Uint8Array(await response.arrayBuffer())], await response.text().catch(({ name }) => name)]`,
  'requests and headers': `const request = new Request(origin, { method: 'PUT', body: new URLSearchParams({ a: 'b c' }), headers: [['Authorization', 'x']] })
    const response = await fetch(request), { headers, ok, statusText, url } = response
    return [await response.text(), ok, statusText, url, headers.get('X-Request'), headers.get('content-type'), headers.getSetCookie()]`,
  forms: `const body = new FormData()
    body.append('note', 'a\\nb'); body.append('file', new Blob(['é'], { type: 'text/csv' }), 'a"b.csv')
    const response = await fetch(origin, { method: 'POST', body })
    return (await response.text()).replaceAll(response.headers.get('content-type').split('=')[1], 'B').trim()`,
  redirects: `const all = []
    for (const [status, redirect] of [[302, 'follow'], [307, 'follow'], [302, 'manual']]) {
      const response = await fetch(origin + '/to?location=/&status=' + status, { method: 'POST', body: 'a', redirect })
      all.push([response.status, response.redirected, response.headers.get('x-request'), await response.text()])
    }
    return all`,
}

for (const [name, body] of Object.entries(programs)) {
  test(`${name}: the sandbox gives what Node.js gives`, async (t) => {
    const url = `data:text/javascript,${encodeURIComponent(sourceOf(body))}`
    const inNode = (await import(url)) as { default: () => Promise<unknown> }

    const { reply, error } = await play(body)

    t.is(error, undefined)
    t.deepEqual(reply, await inNode.default())
  })
}

test('ctx.fetch keeps binary bodies, and refuses to read them as text', async (t) => {
  const { reply } = await play(`
    const post = (body) => ctx.fetch(origin, { method: 'POST', body })
    const [binary, text] = [await post(Uint8Array.of(0x89, 0xff)), await post('é')]
    return [[...await binary.bytes()], await binary.text().catch(String), text.body, [...await text.bytes()]]`)

  t.deepEqual(reply, [
    [0x89, 0xff],
    'TypeError: the response body is not valid UTF-8; read it with bytes()',
    'é',
    [0xc3, 0xa9],
  ])
})

test('a redirect does not lead to a host that was not granted', async (t) => {
  const elsewhere = origin.replace('127.0.0.1', 'localhost')

  const { error } = await play(`await fetch(origin + '/to?status=302&location=${elsewhere}')`)

  t.regex(error ?? '', /^TypeError: fetch failed: agent may not reach/)
})

test("a request ends at the node's timeout or when it is aborted, and an error names its reason", async (t) => {
  const call = {
    id: 0,
    op: 'fetch',
    url: `${origin}/silent`,
    method: 'GET',
    headers: {},
    body: null,
  } as const
  const request = (options: FetchOptions, more = {}): Promise<unknown> =>
    fetchGranted({ name: 'agent', hosts: [origin] }, { ...call, ...more }, 'key', options)
  const controller = new AbortController()
  const aborted = request({ signal: controller.signal }).catch(
    (error: unknown) => (error as Error).name,
  )

  await t.throwsAsync(request({ timeoutMs: 20 }), { message: /20 ms; raise node.fetch_timeout/ })
  await t.throwsAsync(request({}, { headers: { upgrade: 'x' } }), {
    message: /^fetch failed: .*upgrade/,
  })
  controller.abort()
  t.is(await aborted, 'AbortError')
})

test('a deadline aborts a request, and the clock advances by the timers that fired', async (t) => {
  const { reply } = await play(`
    const name = await fetch(origin + '/never', { signal: AbortSignal.timeout(60_000) }).catch(({ name }) => name)
    await new Promise((resolve) => setTimeout(resolve, 500))
    return [name, Date.now()]`)

  t.deepEqual(reply, ['TimeoutError', startedAt + 60_500])
})

test('a turn waits for a short timeout, and logs the timers that it cancels', async (t) => {
  const { calls, notices } = await play(`
    setTimeout(() => fetch(origin), 100); setTimeout(() => {}, 3_600_000); setInterval(() => {}, 900)
    AbortSignal.timeout(5_000)`)

  t.deepEqual(
    calls.map(({ op }) => op),
    ['sleep', 'fetch'],
  )
  t.deepEqual(notices, [
    'the turn ended and cancelled a pending timeout of 3600000 ms; use ctx.after for later work',
    'the turn ended and cancelled a pending interval of 900 ms; use ctx.after for later work',
  ])
})

test('a loop of zero-delay timers does not keep an answer out', async (t) => {
  const { reply } = await play(`
    let status
    fetch(origin).then((response) => (status = response.status))
    while (!status) await new Promise((resolve) => setTimeout(resolve))
    return status`)

  t.is(reply, 200)
})

test('random bytes follow from the seed, even if a library keeps a pool of them', async (t) => {
  const plan = await deployScript(
    pool,
    `let kept; export default () => [crypto.randomUUID(), (kept ??= crypto.randomUUID())]`,
  )
  const draw = async (seed: string): Promise<string[]> => {
    const given = pool.has('ids') ? null : plan
    return (await playTurn(pool, given, { sandbox: 'ids', seed: seed.repeat(32) }))
      .reply as string[]
  }

  const [first, other, again] = [await draw('a'), await draw('b'), await draw('a')]

  t.deepEqual(again, first)
  t.is(new Set([...first, ...other]).size, 4)
  t.regex(first[0] ?? '', /^[\da-f]{8}-[\da-f]{4}-4[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/)
})

test('a script gets only the polyfills that it names', async (t) => {
  const plain = await deployScript(pool, sourceOf('return ctx.fetch(ctx.env.URL)'))
  const { reply } = await play(`
    const all = globalThis
    return [typeof all.structuredClone, typeof all['fet' + 'ch']]`)

  t.is(unpackScript(plain.code).polyfills, '')
  t.deepEqual(plain.limits, defaultLimits)
  t.deepEqual(reply, ['function', 'undefined'])
})

test('a request while the module loads is refused at deployment', async (t) => {
  await t.throwsAsync(deployScript(pool, `await fetch('${origin}'); export default () => 1`), {
    message: /not while the module loads/,
  })
})

test('locale methods without a locale use en-US', async (t) => {
  const source = `export default () => [['adam', 'Zoe', 'Émile'].sort((a, b) => a.localeCompare(b)).join(),
    (1234567.5).toLocaleString(), [1000, 2000n].toLocaleString(), new Date(2030, 2, 1).toLocaleDateString(), 'I'.toLocaleLowerCase()]`

  const { reply } = await playTurn(pool, await deployScript(pool, source))

  t.deepEqual(reply, ['adam,Émile,Zoe', '1,234,567.5', '1,000,2,000', '3/1/2030', 'i'])
})
