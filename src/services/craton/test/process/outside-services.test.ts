import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import path from 'node:path'
import { text } from 'node:stream/consumers'
import test from 'ava'
import { until } from 'clustor/testing'
import { startVault } from '../keys/vault.js'
import { Bench, startServer } from './harness.js'

const events = [{ subject: 's', type: 'Added' }]
const post = (url: string, body: object): Promise<Response> =>
  fetch(url, {
    method: 'POST',
    body: JSON.stringify(body),
    headers: { 'content-type': 'application/json' },
  })

async function read(endpoint: string, tenant: number): Promise<string> {
  await until(async () => (await fetch(`${endpoint}/ready`)).ok)
  return (await fetch(`${endpoint}/v1/tenants/${tenant}/events`)).text()
}

test('after a rotation and a rewrap, the node and its streamed backup need no earlier key version', async (t) => {
  const [bench, vault] = [await Bench.create(t), await startVault(t)]
  const [directory, backup, restored] = ['c', 'backup', 'restored'].map((name) =>
    path.join(bench.directory, name),
  ) as [string, string, string]
  const environment = {
    ...vault.environment,
    CRATON_ENCRYPTION_KMS_PROVIDER: 'azure-keyvault',
    CRATON_ENCRYPTION_KMS_KEY_ID: vault.key,
  }
  const first = await startServer(t, bench, directory, environment)
  await first.client.append({ events })
  vault.rotate()
  await post(`${first.endpoint}/v1/tenants`, { id: 2, name: 'two' })
  await post(`${first.endpoint}/v1/tenants/2/events`, { events })
  vault.rotate()
  await first.server.kill()

  vault.disabled.add(2)
  const second = await startServer(t, bench, directory, environment)
  const ready = async (): Promise<string> => (await fetch(`${second.endpoint}/ready`)).text()
  const rewrap = () => bench.run('craton-admin', ['-s', second.endpoint, 'keys', 'rewrap'])
  t.regex(await read(second.endpoint, 2), /"status":503.*KeyDisabled/)
  t.regex(await ready(), /master_key.*KeyDisabled/)
  t.regex((await rewrap()).stderr, /KeyDisabled/)
  vault.disabled.clear()
  t.regex((await rewrap()).stdout, /keys of 2 tenants/)
  t.notRegex(await ready(), /KeyDisabled/)
  await bench.run('craton-backup', [
    'stream',
    '--source',
    path.join(directory, 'log'),
    '--destination',
    backup,
    '--once',
  ])
  await bench.run('craton-restore', ['--source', backup, '--data-dir', restored])
  await second.server.kill()

  vault.disabled.add(1).add(2)
  for (const each of [directory, restored]) {
    const { endpoint } = await startServer(t, bench, each, environment)
    for (const tenant of [1, 2]) t.regex(await read(endpoint, tenant), /"Added"/)
  }
})

test('a local master key is replaced by previous_kms_key_id and a rewrap', async (t) => {
  const bench = await Bench.create(t)
  const [directory, file] = [path.join(bench.directory, 'c'), path.join(bench.directory, 'new.key')]
  const first = await startServer(t, bench, directory)
  await first.client.append({ events })
  await first.server.kill()
  await bench.run('craton-admin', ['keys', 'create', file])
  const next = { CRATON_ENCRYPTION_KMS_KEY_ID: file }

  const previous = {
    CRATON_ENCRYPTION_PREVIOUS_KMS_KEY_ID: path.join(directory, 'meta/master.key'),
  }
  const second = await startServer(t, bench, directory, { ...next, ...previous })
  await read(second.endpoint, 1)
  t.is((await bench.run('craton-admin', ['-s', second.endpoint, 'keys', 'rewrap'])).code, 0)
  await second.server.kill()

  const { endpoint } = await startServer(t, bench, directory, next)
  t.regex(await read(endpoint, 1), /"Added"/)
})

test('spans go to the configured path with the configured headers, and are sent again after a 503', async (t) => {
  const received: string[] = []
  const collector = createServer((request, response) => {
    text(request)
      .then((body) => {
        received.push(
          `${request.url} ${request.headers.authorization} ${body.includes('craton.write')}`,
        )
        response.writeHead(received.length === 1 ? 503 : 200).end('{}')
      })
      .catch(() => response.destroy())
  }).listen(0, '127.0.0.1')
  await once(collector, 'listening')
  t.teardown(() => {
    collector.close().closeAllConnections()
  })
  const bench = await Bench.create(t)
  const { client } = await startServer(t, bench, path.join(bench.directory, 'c'), {
    CRATON_TELEMETRY_TRACING_ENABLED: 'true',
    CRATON_TELEMETRY_TRACING_ENDPOINT: `http://127.0.0.1:${(collector.address() as AddressInfo).port}/otlp/v1/traces`,
    OTEL_EXPORTER_OTLP_HEADERS: 'authorization=secret',
  })

  await client.append({ events })
  await until(() => received.length === 2)

  t.deepEqual(received, Array(2).fill('/otlp/v1/traces secret true'))
})
