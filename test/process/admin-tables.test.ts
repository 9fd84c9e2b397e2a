/** The tables of routes, roles, metrics and certificate checks against a running node, row by row and the reverse. */
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { request } from 'node:https'
import path from 'node:path'
import test from 'ava'
import type { ExecutionContext } from 'ava'

import { ownRoutes } from '../../src/admin/routes.js'
import type { AdminSubject } from '../../src/admin/subject.js'
import { Client } from '../../src/client.js'
import { administrationCalls } from '../../src/control.js'
import type { ClustorError, NodeOptions } from '../../src/index.js'
import { createKeyFile } from '../../src/log.js'
import { callerRoles, clientTls, mayDo } from '../../src/security.js'
import type { CertificateCheck } from '../../src/security/certificate.js'
import type { CallerRole } from '../../src/security/identity.js'
import { metricTable } from '../../src/telemetry/metrics.js'
import { shop } from '../cluster/certified-shop.js'
import { ended } from '../cluster/command.js'
import { machines, putCommand, untilChange } from '../cluster/loopback-cluster.js'
import { counter } from '../machine/fixtures/counter.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const routes = ownRoutes({} as AdminSubject)

/** A node with certificates, keys and one write, and a caller of each role. */
async function stage(t: ExecutionContext, more: Partial<NodeOptions> = {}) {
  const { open, issue } = await shop(t)
  const { path: keysFile } = createKeyFile(path.join(temporaryDirectory(t), 'keys.json'))
  const node = await open({ machines, keysFile, admin: { listen: '0.0.0.0:0' }, ...more })
  t.teardown(() => node.close())
  await node.ready()
  const partition = await node.whenOpen('default')
  await untilChange(partition, () => partition.status().role === 'leader')
  await partition.propose(putCommand('a', 'one'))
  const directory = path.dirname(await issue('observer', 'observer'))
  for (const role of ['client', 'operator', 'admin'] as const) await issue(role, role)
  const origin = `https://${node.admin?.addresses[0]?.replace('0.0.0.0', '127.0.0.1')}`
  const anonymous = { ca: readFileSync(path.join(directory, 'ca', 'ca.pem')) }
  /** The status and the body; of a stream its first event. */
  const call = async (
    role: CallerRole,
    method: string,
    to: string,
    body?: object,
  ): Promise<string> => {
    const tls = role === 'none' ? anonymous : await clientTls(path.join(directory, role))
    const headers = body === undefined ? {} : { 'content-type': 'application/json' }
    const sent = request(origin + to, { ...tls, method, headers, agent: false })
    const [response] = (await once(sent.end(JSON.stringify(body)), 'response')) as [IncomingMessage]
    let text = `${response.statusCode} `
    for await (const chunk of response) {
      text += String(chunk)
      if (/data: \{.*\n\n/.test(text)) break
    }
    return text
  }
  return { node, partition, directory, origin, call }
}

/** These nodes run no application with `standby`. */
const failingProbes: Readonly<Partial<Record<string, RegExp>>> = { '/activez': /^503 / }

/** What the answer of each route that reads has to hold. The node's certificate lasts an hour, which is a reason. */
const answers: Readonly<Record<string, RegExp>> = {
  '/livez': /"ok"/,
  '/activez': /"inactive"/,
  '/healthz': /"ok"/,
  '/health': /"ok"/,
  '/readyz': /"degraded".*"lifecycle"/,
  '/ready': /"degraded".*"lifecycle"/,
  '/readyz/:check': /"status":"ok","checks":\{"disks"/,
  '/readyz/why': /certificate-ends/,
  '/readyz/why/:partition': /"health":"Healthy"/,
  '/metrics': /^clustor_ready 1$/m,
  '/v1/status': /"leadingCount":1/,
  '/v1/partitions': /"partition":"default","role":"leader"/,
  '/v1/partitions/:partition': /"machine":"key-value"/,
  '/v1/partitions/:partition/members': /"node":"n1","replica":1,"role":"leader"/,
  '/v1/why': /The certificate of n1 expires/,
  '/why': /The certificate of n1 expires/,
  '/v1/why/:subject': /The certificate of n1 expires/,
  '/v1/incidents': /"unheard":\[\]/,
  '/v1/nodes': /"node":"n1".*"active"/,
  '/v1/placement': /"routingEpoch":1/,
  '/v1/rebalance': /"steps":\[\].*"node":"n1"/,
  '/v1/upgrade': /"isDone":true/,
  '/v1/roles': /"DNS:web":"client"/,
  '/v1/overrides': /"value":20,"author":"spiffe:.*?operator\/operator"/,
  '/v1/keys': /"active":1/,
  '/v1/audit': /admin\/admin".*"activateKeys"/,
  '/v1/diagnostics': /segmentBytes/,
  '/v1/operations': /"snapshot"/,
  '/v1/operations/:id': /"snapshot"/,
  '/v1/events': /event: began/,
  '/v1/cluster': /"seenThrough":"n1"/,
  '/v1/cluster/live': /data: .*"seenThrough":"n1"/,
  '/v1/cluster/past': /"atMs"/,
  '/v1/pages/:page': /All is there/,
  '/v1/pages/:page/query': /"summary":"boxes"/,
  '/v1/partitions/:partition/snapshots': /"snapshots":\[\{"id"/,
  '/v1/repairs': /"repairs":\[\]/,
  '/v1/openapi.json': /\{partition\}:move".*?"required":\["from","to"\]/,
  '/console': /<script/,
  '/console/:file': /<script/,
  '/routing': /"default"/,
  '/features': /key-epochs/,
  '/warmup': /\[\]/,
  '/activation': /^204 $/,
  '/why/not-leader/:partition': /"routing_epoch":"1".*"local_role":"Leader"/,
  '/why/snapshot-blocked/:partition': /"manifest_id":"[1-9]/,
  '/why/credit-zero/:partition': /"ingest_status":"Healthy"/,
  '/why/disk-blocked/:partition': /"blocked":false/,
  '/why/quarantined/:partition': /"quarantined":false/,
  '/admin/throttle': /"credit_hint":"Recover"/,
  '/admin/apply-report': /"pending_entries":"0"/,
  '/admin/shrink-plan': /"plans":\[\]/,
}

test('every route that reads tells the least role that may call it what the node holds', async (t) => {
  const { node, call } = await stage(t)
  node.pages.add(
    {
      name: 'stock',
      key: 's',
      query: ({ text }) => Promise.resolve({ table: { head: [], rows: [] }, summary: text }),
    },
    () => ({ state: 'All is there.', broad: [] }),
  )
  await node.cluster.setRole({ name: 'web', role: 'client' })
  t.is(await call('admin', 'post', '/v1/keys/activate'), '200 {"epoch":1}')
  const override = { name: 'admissionMs', value: '20ms', forMs: 600_000, reason: 'a sale' }
  t.regex(await call('operator', 'post', '/v1/overrides', override), /^200 /)
  const risky = { ...override, value: '0ms' }
  t.regex(await call('admin', 'post', '/v1/overrides', risky), /^403 .*ThrottleOverride/)
  const [, id] =
    /"id":"(.*?)"/.exec(await call('operator', 'post', '/v1/partitions/default:snapshot')) ?? []
  await call('observer', 'get', `/v1/operations/${id}?wait=30s`)
  const values: Record<string, unknown> = {
    id,
    partition: 'default',
    check: 'disks',
    subject: 'n1',
    file: 'index.html',
    page: 'stock',
  }
  const reading = routes.filter(({ method }) => method === 'get')

  t.deepEqual(reading.map((route) => route.path).sort(), Object.keys(answers).sort())
  for (const { path: route, role } of reading) {
    const to = route.replace(/:(\w+)/, (_, name: string) => String(values[name]))
    const answer = await call(role, 'get', `${to}?partition_id=default&text=boxes`)
    t.regex(answer, failingProbes[route] ?? /^20[04] /, route)
    t.regex(answer, answers[route] ?? /$^/, route)
  }
})

test('O04: every route refuses each role below its own, and no other', async (t) => {
  const { call } = await stage(t)

  for (const { method, path: route, role: needed } of routes) {
    const to = route.replace(/\/:\w+:?/, '/nothing')
    t.true(method === 'get' || mayDo(needed, 'operator'), route)
    for (const role of callerRoles) {
      const refusal = role === 'none' ? /^401 .*ERR_CERTIFICATE/ : /^403 .*ERR_FORBIDDEN/
      const answer = failingProbes[route] ?? /^(20\d|40[049]) /
      const expected = mayDo(role, needed) ? answer : refusal
      t.regex(await call(role, method, to), expected, `${role}: ${method} ${route}`)
    }
  }
})

test('so does every call of the client port', async (t) => {
  const { node, directory } = await stage(t)
  const endpoints = [node.status().clientListen]
  const isRefused = (answer: Promise<unknown>): Promise<boolean> =>
    answer.then(
      () => false,
      (error: unknown) => (error as ClustorError).code === 'ERR_FORBIDDEN',
    )

  for (const role of callerRoles.slice(1)) {
    await using client = await Client.connect({ endpoints, identity: path.join(directory, role) })
    t.false(await isRefused(client.keyValue('default').get('a')))
    t.is(await isRefused(client.keyValue('default').put('a', role)), role === 'observer')
    for (const [operation, needed] of Object.entries(administrationCalls)) {
      t.is(
        await isRefused(client.operate(null, { operation })),
        !mayDo(role, needed),
        `${role}: ${operation}`,
      )
    }
  }
})

test('O04: the audit log names what the path names, whatever the body claims', async (t) => {
  const { call } = await stage(t)
  const body = { node: 'other', idempotencyKey: 'same' }

  for (const node of ['n1', 'n1']) await call('operator', 'post', `/v1/nodes/${node}:resume`, body)

  t.is((await call('admin', 'get', '/v1/audit')).match(/"arguments":\{"node":"n1"\}/g)?.length, 2)
})

test('a scrape has every metric of the table with its labels, and no other', async (t) => {
  const { node, partition, call } = await stage(t, {
    machines: { ...machines, counter },
    metricsPlain: false,
    backupTo: temporaryDirectory(t),
  })
  await (await node.replicate('orders', counter)).commands.add(1)
  await partition.snapshot()
  await t.throwsAsync(partition.propose(new Uint8Array(4_000_000)), { code: 'ERR_TOO_LARGE' })

  const samples = (await call('observer', 'get', '/metrics')).matchAll(
    /^(clustor_\w+?)(?:_bucket|_sum|_count)?(\{.*\})? [\d.e-]+$/gm,
  )
  const found = [...samples].map(([, name, labels = '']) => [
    name,
    labels.match(/\w+(?==")/g)?.filter((label) => label !== 'le') ?? [],
  ])

  // Those of databases and their applications need a SQLite driver; test/sqlite checks them.
  const wanted = Object.entries(metricTable)
    .filter(([name]) => !/^clustor_(application|database|transaction|write_queue)/.test(name))
    .map(([name, { labels }]) => [name, labels])
  t.deepEqual(Object.fromEntries(found), Object.fromEntries(wanted))
  t.regex(await call('none', 'get', '/metrics'), /^401 /)
})

/** Lets openssl make a certificate for each check, each wrong in that respect alone. The first has the serial number 0A. */
function wrongCertificates(cwd: string): Record<CertificateCheck, string | null> {
  const openssl = (line: string): unknown =>
    execFileSync('openssl', line.split(' '), { cwd, stdio: 'pipe' })
  const settings =
    'database=index serial=serial new_certs_dir=. default_md=sha256 copy_extensions=copy unique_subject=no policy=any [any] commonName=supplied'
  const files = { index: '', serial: '0A', 'ca.cnf': `[shop] ${settings} `.replaceAll(' ', '\n') }
  for (const [name, text] of Object.entries(files)) writeFileSync(path.join(cwd, name), text)
  openssl('ecparam -name prime256v1 -genkey -out eve.key')
  const ask = (cluster: string): string =>
    `req -new -key eve.key -subj /CN=eve -addext subjectAltName=URI:spiffe://${cluster}/node/n2`
  const sign = (file: string, period: string, cluster = 'shop'): string => {
    openssl(`${ask(cluster)} -out eve.csr`)
    openssl(
      `ca -batch -config ca.cnf -name shop -cert ca/ca.pem -keyfile ca/ca.key -in eve.csr -out ${file} ${period}`,
    )
    return file
  }
  openssl(`${ask('shop')} -x509 -out self.pem`)
  return {
    revoked: sign('revoked.pem', '-days 1'),
    missing: null,
    authority: 'self.pem',
    expired: sign('expired.pem', '-startdate 20200101000000Z -enddate 20200102000000Z'),
    'not-yet': sign('early.pem', '-startdate 20900101000000Z -enddate 20900102000000Z'),
    identity: sign('foreign.pem', '-days 1', 'bank'),
  }
}

test('O03: each check of a certificate is named to curl and openssl, on each listener', async (t) => {
  const { node, directory: cwd, origin } = await stage(t)
  await node.cluster.revokeCertificate({ serial: '0A', untilMs: Date.now() + 60_000 })
  const { listen, clientListen } = node.status()

  for (const [check, file] of Object.entries(wrongCertificates(cwd))) {
    const shown = file === null ? [] : ['--cert', file, '--key', 'eve.key']
    const callers = [
      ['curl', '-s', '--cacert', 'ca/ca.pem', `${origin}/v1/status`],
      ...[listen, clientListen].map((address) => [
        'openssl',
        's_client',
        '-quiet',
        '-connect',
        address,
      ]),
    ]
    for (const [program = '', ...words] of callers) {
      const { stdout } = await ended(spawn(program, [...words, ...shown], { cwd }))
      t.regex(stdout, new RegExp(`ERR_CERTIFICATE.*check.{1,3}${check}`, 's'), words.join(' '))
    }
  }
})
