import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { ExecutionContext } from 'ava'
import test from 'ava'
import { GoogleMasterKey } from '../../keys/cloud-keys.js'
import { azureScopeOf } from '../../keys/cloud-tokens.js'

/** A status of 0 cuts the connection. */
type Reply = readonly [status: number, body: string, retryAfter?: string]

/** Wraps a key at a service that gives these replies in turn, and repeats the last. */
async function wrapAt(t: ExecutionContext, ...replies: readonly Reply[]) {
  const timesMs: number[] = []
  const server = createServer((_request, response) => {
    const [status = 0, body, retryAfter = '0'] = replies[timesMs.length] ?? replies.at(-1) ?? []
    timesMs.push(performance.now())
    if (status === 0) response.destroy()
    else response.writeHead(status, { 'retry-after': retryAfter }).end(body)
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  t.teardown(() => {
    server.close().closeAllConnections()
  })
  const master = new GoogleMasterKey('k', {
    CRATON_GCP_KMS_URL: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    GOOGLE_OAUTH_ACCESS_TOKEN: 'dummy',
  })
  return { result: await master.wrap(Buffer.alloc(32)).catch(String), timesMs }
}

test('an answer without a key is an error, and a failed connection keeps its cause', async (t) => {
  const replies: Reply[] = [
    [200, '{}'],
    [200, '<html>'],
    [0, ''],
  ]

  const [empty, page, cut] = await Promise.all(replies.map((reply) => wrapAt(t, reply)))

  t.regex(empty?.result ?? '', /has no "ciphertext"/)
  t.regex(page?.result ?? '', /not a JSON object/)
  t.regex(cut?.result ?? '', /fetch failed: \w/)
})

test('Retry-After delays the next attempt, and a long one ends the call', async (t) => {
  const [short, long] = await Promise.all([
    wrapAt(t, [429, '', '1'], [200, '{"ciphertext":"a2V5"}']),
    wrapAt(t, [429, '', '3600']),
  ])

  t.is(short.result, 'a2V5')
  t.true((short.timesMs[1] ?? 0) - (short.timesMs[0] ?? 0) > 900)
  t.regex(long.result, /retry after 3600 s/)
  t.is(long.timesMs.length, 1)
})

test("the scope of an Azure token follows from the vault's address", (t) => {
  const services = ['vault.azure.net', 'managedhsm.azure.net', 'vault.usgovcloudapi.net']

  for (const service of services)
    t.is(azureScopeOf(`https://shop.${service}/keys/k`), `https://${service}/.default`)
  t.is(azureScopeOf('https://proxy.example/keys/k'), 'https://vault.azure.net/.default')
})
