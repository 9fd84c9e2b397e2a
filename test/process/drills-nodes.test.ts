/** Drills in which a node's certificate, keys, clock or code is wrong; see test/cluster/drill.ts. */
import { X509Certificate } from 'node:crypto'
import { copyFileSync, existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import test from 'ava'

import { shellWord } from '../../src/base/shell-word.js'
import { createAuthority, issueCertificate } from '../../src/security.js'
import { commandsIn, Drill, three } from '../cluster/drill.js'

test('expired certificate: its node is named, and the renewal keeps its hosts', async (t) => {
  const drill = await Drill.create(t)
  const hosts = ['n2.example', '127.0.0.1']
  const issue = (
    kind: 'node' | 'client',
    name: string,
    validMs = 30 * 86_400_000,
  ): Promise<unknown> =>
    issueCertificate(drill.path('ca'), drill.path(`${name}-identity`), {
      identity: { cluster: 'drill', kind, name, tenant: null },
      hosts,
      validMs,
    })
  await createAuthority(drill.path('ca'), { cluster: 'drill', days: 90 })
  await Promise.all([issue('client', 'app'), ...three.map((name) => issue('node', name))])
  for (const name of three) drill.configure(name, { identity: drill.path(`${name}-identity`) })
  drill.identity = drill.path('app-identity')
  await drill.start()
  await drill.write('before')
  await drill.stop('n2')
  await issue('node', 'n2', -60_000)
  drill.launchNode('n2')

  const afar = await drill.firstReason(
    'n1',
    'certificate-ends',
    /^The certificate of n2 .*has expired/,
  )
  t.deepEqual(commandsIn(afar.help), ['clustor why'])
  const { help } = await drill.firstReason(
    'n2',
    'certificate-ends',
    /^The certificate of n2 has expired/,
  )

  drill.variables['CA_DIR'] = drill.path('ca')
  await drill.run('n2', ...commandsIn(help))
  await drill.assertHealed()
  const namesNow = (): unknown =>
    new X509Certificate(readFileSync(drill.path('n2-identity/cert.pem'))).subjectAltName
  t.is(namesNow(), 'URI:spiffe://drill/node/n2, DNS:n2.example, IP Address:127.0.0.1')
  await drill.run(
    'n2',
    `clustor security issue --ca "$CA_DIR" --as node/n2 --out ${shellWord(drill.path('n2-identity'))}`,
  )
  t.is(namesNow(), 'URI:spiffe://drill/node/n2, DNS:n2.example, IP Address:127.0.0.1')
})

test('a node that starts without its certificate says that its TLS setting differs', async (t) => {
  const drill = await Drill.create(t)
  await createAuthority(drill.path('ca'), { cluster: 'drill', days: 90 })
  for (const name of three) {
    const identity = { cluster: 'drill', kind: 'node', name, tenant: null } as const
    const directory = drill.path(`${name}-identity`)
    await issueCertificate(drill.path('ca'), directory, { identity, hosts: [], validMs: 2 ** 31 })
    drill.configure(name, { identity: directory })
  }
  await drill.start()
  await drill.kill('n3', 'SIGTERM')
  drill.configure('n3', {})
  drill.launchNode('n3')

  const sentence = /^tls differs between the nodes: not set on n3; set on n1 and n2/
  t.truthy(await drill.firstReason('n3', 'setting-differs', sentence))
})

test('wrong key: the machine of the stopped node shows its last error, and the right file heals', async (t) => {
  const drill = await Drill.create(t)
  await drill.run(
    'n1',
    ...['keys', 'other'].map((name) => `clustor keys create ${shellWord(drill.path(name))}`),
  )
  for (const name of three) {
    copyFileSync(drill.path('keys'), drill.path(`${name}.keys`))
    drill.configure(name, { keysFile: drill.path(`${name}.keys`) })
  }
  await drill.start()
  await drill.write('before')
  await drill.kill('n2', 'SIGTERM')
  copyFileSync(drill.path('other'), drill.path('n2.keys'))
  t.is(await drill.launchNode('n2').exited(), 1)

  const afar = await drill.firstReason('n1', 'node-unreachable', /cannot reach n2 at/)
  t.deepEqual(commandsIn(afar.help), ['clustor why'])
  const { help } = await drill.firstReason('n2', 'node-failed', /^n2 exited at .*ERR_KEY_WRONG/)

  t.true(help.startsWith(`Replace ${drill.path('n2.keys')} with the cluster's key file`), help)
  copyFileSync(drill.path('keys'), drill.path('n2.keys'))
  await drill.startAsPrinted('n2', help)
  await drill.assertHealed()
  t.false(existsSync(drill.path('n2/last-error.json')))
})

test('clock jump: its node is named until the clock is right again', async (t) => {
  const drill = await Drill.create(t)
  const step = drill.path('step')
  const stepping = drill.preload(`import { existsSync } from 'node:fs'
    const { now } = Date
    Date.now = () => now() - (existsSync(${JSON.stringify(step)}) ? 3_600_000 : 0)`)
  await Promise.all([drill.start(['n1', 'n3']), drill.start(['n2'], stepping)])
  await drill.write('before')
  writeFileSync(step, '')
  await drill.write('meanwhile')

  const { help } = await drill.firstReason(
    'n1',
    'clock-differs',
    /^The clock of n2 is 60 min behind/,
  )

  rmSync(step)
  await drill.assertHealed()
  t.notRegex((await drill.type('n1', commandsIn(help).join()).finish()).stdout, /clock|^$/)
})

test('a throwing apply: it is reported once, and the fix heals with the data in place', async (t) => {
  const drill = await Drill.create(t)
  const buggy = drill.preload(`const { apply } = KeyValueMachine.prototype
    KeyValueMachine.prototype.apply = function (batch) {
      if (batch.some(({ payload }) => Buffer.from(payload).includes('poison'))) throw new Error('a bug')
      return apply.call(this, batch)
    }`)
  await drill.start(three, buggy)
  await drill.write('before')
  drill.type('n1', 'clustor put poison x --timeout 2min')

  const { help, sentence } = await drill.firstReason(
    'n1',
    'apply-failed',
    /^default stopped on n\d: .*a bug/,
  )

  const node = /n\d/.exec(sentence)?.[0] ?? ''
  t.regex((await drill.run(node, ...commandsIn(help))).stdout, /entry/)
  await Promise.all(three.map((name) => drill.kill(name, 'SIGTERM')))
  await drill.start()
  await drill.assertHealed()
})

test('a diverged replica: snapshot verify finds it, and it is rebuilt from the majority', async (t) => {
  const drill = await Drill.create(t)
  // One bit flips, as in faulty memory.
  const faulty = drill.preload(`const { apply } = KeyValueMachine.prototype
    KeyValueMachine.prototype.apply = function (batch) {
      return apply.call(this, batch.map((entry) => {
        const payload = Buffer.from(entry.payload)
        if (payload.includes('before7')) payload[payload.indexOf('value')] ^= 1
        return { ...entry, payload }
      }))
    }`)
  await Promise.all([drill.start(['n1', 'n2']), drill.start(['n3'], faulty)])
  await drill.write('before')

  const verified = await drill.type('n1', 'clustor snapshot verify').finish()
  t.is(verified.code, 1, verified.stdout + verified.stderr)
  const { help } = await drill.firstReason('n1', 'replicas-differ', /default on n3 differs/)

  t.regex((await drill.run('n1', ...commandsIn(help))).stdout, /rebuilt default on n3 from n1/)
  await drill.run('n1', 'clustor transfer n3')
  await drill.assertHealed()
  t.regex(
    (await drill.run('n1', 'clustor snapshot create')).stdout,
    /n1, n2, n3 have the same state/,
  )
  t.regex((await drill.run('n1', 'clustor repair')).stdout, /n3: .* set aside/)
})
