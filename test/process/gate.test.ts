import { createHash } from 'node:crypto'
import { readFile, writeFile } from 'node:fs/promises'
import test from 'ava'
import type { ExecutionContext } from 'ava'
import { filesIn, readCertificate } from '../../src/security.js'
import { TestProcess } from '../../src/testing.js'
import { fixturePath, unpack } from '../releases/fixtures.js'
import { caxton, ceptra, clustor, craton, roles } from './gate-programs.js'
import type { Program } from './gate-programs.js'
import { GateSite } from './gate-site.js'

const [staging, mesh, web] = [
  'URI:spiffe://staging/admin/x',
  'URI:spiffe://mesh/ns/web',
  'DNS:web.example',
]

/** A caller, what it gets from the routes for observers, clients, operators and administrators, and its headers. */
type Row = readonly [caller: string | null, expected: string, headers?: object]

const strictRules: readonly Row[] = [
  ['admin/ann', 'ok ok ok ok'],
  ['operator/olga', 'ok ok ok 403'],
  ['client/till', 'ok ok 403 403'],
  ['observer/otto', 'ok 403 403 403'],
  [staging, '401 401 401 401'],
  [mesh, '401 401 401 401'],
  [web, '401 401 401 401'],
  [null, '401 401 401 401'],
  [null, '401 401 401 401', { authorization: 'Bearer wrong' }],
  ['admin/ann', '403 403 403 403', { origin: 'https://page.test' }],
  ['admin/ann', 'ok ok ok ok', { origin: 'https://n1.test', host: 'n1.test' }],
]

/** After `checkRolesAndRevocation`, under either set of rules. */
const assignedRules: readonly Row[] = [
  ['DNS:app.example', 'ok 403 403 403'],
  ['client/gone', '401 401 401 401'],
]

async function check(
  t: ExecutionContext,
  [site, program]: readonly [GateSite, Program],
  rows: readonly Row[],
): Promise<void> {
  for (const [caller, expected, headers] of rows) {
    const wanted = roles
      .map((role, at) => [role, expected.split(' ')[at]] as const)
      .filter(([role]) => program.routes[role].length > 0)
    const title = `${caller} ${JSON.stringify(headers ?? {})}`
    t.deepEqual(await site.access(caller, headers), Object.fromEntries(wanted), title)
  }
}

async function checkRolesAndRevocation(
  t: ExecutionContext,
  site: GateSite,
  program: Program,
): Promise<void> {
  const { serial } = await readCertificate(filesIn(await site.identity('client/gone')).certFile, 0)

  t.regex(await site.clustor('roles', 'set', 'app.example', 'observer'), /now has the role/)
  t.regex(await site.clustor('security', 'revoke', serial), /is revoked/)

  await check(t, [site, program], assignedRules)
}

for (const program of [clustor, ceptra, craton, caxton]) {
  test.serial(
    `${program.name} applies the engine's rules, and reloads its certificate`,
    async (t) => {
      const site = await GateSite.create(t, program)
      const server = await site.start()

      await check(t, [site, program], strictRules)

      const audit = await readFile(site.path('data', program.engineDirectory, 'audit.log'), 'utf8')
      t.regex(audit, /operator\/olga.*"decision":"allowed"/)
      t.regex(audit, /client\/till.*"decision":"refused"/)
      t.notRegex(audit, /secret-name/)
      t.notRegex(await site.clustor('why'), /earlier release/)

      await checkRolesAndRevocation(t, site, program)

      const serial = await site.renew()
      server.child.kill('SIGHUP')
      await server.printed(/new certificates/, 'stderr')
      t.is(await site.servedSerials(), serial)
      await check(t, [site, program], strictRules.slice(0, 1))
    },
  )
}

const legacyRules = new Map<Program, readonly Row[]>([
  [
    craton,
    [
      ['observer/otto', 'ok 403 403 403'],
      ['operator/olga', 'ok ok ok ok'],
      ['client/b/tenant/b', 'ok ok 403 403'],
      [mesh, 'ok ok 403 403'],
      // It may erase a stream, but not fetch the master key.
      [staging, 'ok ok ok 403,ok'],
    ],
  ],
  [
    caxton,
    [
      ['observer/otto', 'ok ok ok ok'],
      [staging, 'ok ok ok ok'],
      [null, 'ok ok ok ok', { authorization: 'Bearer the-key' }],
    ],
  ],
])

for (const [program, rows] of legacyRules) {
  test.serial(
    `an upgraded ${program.name} keeps its rules until the operator switches`,
    async (t) => {
      const site = await GateSite.create(t, program)
      unpack(fixturePath('7b63929', `${program.name}.tar.gz`), site.directory)
      await site.start()

      await check(t, [site, program], [...rows, ...strictRules.slice(7)])
      t.regex(await site.clustor('why'), /earlier\s+release.*spiffe:\/\/staging\/admin\/x/s)

      t.log(await site.clustor('upgrade', 'finalize'))
      await checkRolesAndRevocation(t, site, program)
      await check(t, [site, program], rows)

      await site.start('strict')
      await check(t, [site, program], [...strictRules, ...assignedRules])
    },
  )
}

test.serial("craton limits a tenant's certificate, over HTTP and for psql", async (t) => {
  const site = await GateSite.create(t, craton)
  const sha256 = createHash('sha256').update('the-key').digest('hex')
  const key = { name: 'app', access: 'read', tenants: null, sha256 }
  await writeFile(site.path('keys'), `${JSON.stringify(key)}\n`)
  await site.start('auto', { CRATON_AUTH_API_KEYS_FILE: site.path('keys') })
  const psql = async (caller: string, password = ''): Promise<string> => {
    const { certFile, keyFile } = filesIn(await site.identity(caller))
    const env = { ...process.env, PGSSLCERT: certFile, PGSSLKEY: keyFile, PGPASSWORD: password }
    const url = `postgresql://127.0.0.1:${site.ports[1]}/default?sslmode=require`
    const { stdout, stderr } = await TestProcess.run(['psql', '-wXAtc', 'SELECT 7', url], { env })
    return stdout + stderr
  }

  await check(
    t,
    [site, craton],
    [
      ['client/b/tenant/b', '403 403 403 403'],
      ['client/a/tenant/default', 'ok ok 403 403'],
      ['admin/a/tenant/1', 'ok ok 403 403,ok'],
      [mesh, 'ok 403 403 403', { authorization: 'Bearer the-key' }],
    ],
  )
  t.is(await psql('client/a/tenant/default'), '7\n')
  t.regex(await psql('client/b/tenant/b'), /nothing to do with tenant default/)
  t.regex(await psql(staging, 'wrong'), /API key is not known/)
  t.is(await psql(staging, 'the-key'), '7\n')
  t.regex(await site.clustor('audit', 'list'), /tenant\/b.*PostgreSQL connection/)
})

test.serial("craton without authentication refuses other sites' pages", async (t) => {
  const site = await GateSite.create(t, craton)
  await site.start('auto', { CRATON_AUTH_MODE: 'none' })

  await check(
    t,
    [site, craton],
    [
      [null, 'ok ok ok ok'],
      [null, '403 403 403 403', { origin: 'http://page.test' }],
      [null, '403 403 403 403', { host: 'page.test' }],
    ],
  )
})

test.serial("caxton lists other contexts' A2A tasks only for an administrator", async (t) => {
  const site = await GateSite.create(t, caxton)
  await site.start()
  const agents = [{ name: 'desk', code: btoa(`export default () => 'hello'`) }]
  await site.post('admin/ann', '/v1/agents', { agents })
  await site.post('client/till', '/v1/ask', { receiver: 'desk', conversation_id: 'own' })
  const list = (caller: string, params = {}): Promise<unknown> =>
    site.post(caller, '/a2a/desk', { jsonrpc: '2.0', id: 1, method: 'ListTasks', params })

  t.like(await list('admin/ann'), { result: { totalSize: 1 } })
  t.like(await list('client/till', { contextId: 'own' }), { result: { totalSize: 1 } })
  t.like(await list('client/till'), { result: { totalSize: 0 } })
})
