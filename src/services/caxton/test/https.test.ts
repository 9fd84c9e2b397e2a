import { once } from 'node:events'
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { createSecureServer } from 'node:http2'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { getCACertificates, setDefaultCACertificates } from 'node:tls'
import test from 'ava'
import { createAuthority, issueCertificate } from 'clustor/security'
import { networkFetch } from '../agents/fetch.js'

test.serial('a server that offers HTTP/2 is called over HTTP/1.1', async (t) => {
  const folder = await mkdtemp(path.join(tmpdir(), 'caxton-https-'))
  t.teardown(() => rm(folder, { recursive: true }))
  const [authority, issued] = [path.join(folder, 'ca'), path.join(folder, 'server')]
  await createAuthority(authority, { cluster: 'shop', days: 2 })
  await issueCertificate(authority, issued, {
    identity: { cluster: 'shop', kind: 'node', name: 'server', tenant: null },
    hosts: ['127.0.0.1'],
    validMs: 3_600_000,
  })
  const read = (name: string): Promise<Buffer> => readFile(path.join(issued, name))
  const trusted = getCACertificates()
  setDefaultCACertificates([await read('ca.pem')])
  t.teardown(() => setDefaultCACertificates(trusted))
  const options = { cert: await read('cert.pem'), key: await read('key.pem'), allowHTTP1: true }
  const server = createSecureServer(options, ({ httpVersion }, response) => {
    response.end(httpVersion)
  }).listen(0, '127.0.0.1')
  t.teardown(() => server.close())
  await once(server, 'listening')

  const response = await networkFetch(`https://127.0.0.1:${(server.address() as AddressInfo).port}`)

  t.deepEqual([response.statusText, await response.text()], ['OK', '1.1'])
})
