import { readFileSync } from 'node:fs'
import path from 'node:path'
import test from 'ava'
import { createAuthority, filesIn, issueCertificate } from 'clustor/security'
import { Transport } from '../../client/transport.js'
import { Bench, startServer } from './harness.js'

test("neither another cluster's certificate nor another site's page gets the master key", async (t) => {
  const bench = await Bench.create(t)
  const ca = path.join(bench.directory, 'ca')
  await createAuthority(ca, { cluster: 'shop', days: 2 })
  const issue = async (cluster: string, kind: 'node' | 'admin', name: string) => {
    const request = {
      identity: { cluster, kind, name, tenant: null },
      hosts: ['127.0.0.1'],
      validMs: 86_400_000,
    }
    return filesIn(
      (await issueCertificate(ca, path.join(bench.directory, name), request)).directory,
    )
  }
  const node = await issue('shop', 'node', 'n1')
  const { endpoint } = await startServer(t, bench, path.join(bench.directory, 'c'), {
    CRATON_SERVER_CLUSTER_NAME: 'shop',
    CRATON_SECURITY_TLS_CERT: node.certFile,
    CRATON_SECURITY_TLS_KEY: node.keyFile,
    CRATON_SECURITY_TLS_CA: node.caFile,
    CRATON_SECURITY_REQUIRE_CLIENT_CERT: 'true',
  })
  const url = endpoint.replace('http:', 'https:')
  const statusFor = async (files: typeof node, route: string, headers = {}) => {
    const transport = new Transport({
      cert: readFileSync(files.certFile),
      key: readFileSync(files.keyFile),
      ca: readFileSync(files.caFile),
    })
    t.teardown(() => {
      transport.close()
    })
    return (await transport.call(url + route, { method: 'GET', headers })).status
  }
  const [own, foreign] = [
    await issue('shop', 'admin', 'ann'),
    await issue('staging', 'admin', 'bob'),
  ]

  t.is(await statusFor(own, '/v1/master-key'), 200)
  t.is(await statusFor(foreign, '/v1/master-key'), 403)
  t.is(await statusFor(own, '/v1/master-key', { origin: 'http://page.test' }), 403)
  t.is(await statusFor(own, '/v1/tenants', { origin: url }), 200)
})
