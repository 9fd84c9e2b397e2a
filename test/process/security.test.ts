import { execFile } from 'node:child_process'
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { copyFileSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import tls from 'node:tls'
import { promisify } from 'node:util'
import test from 'ava'
import type { ExecutionContext } from 'ava'
import { clientTls, readCertificate } from '../../src/security.js'
import type { Ended, TestProcess } from '../../src/testing.js'
import { clustor as command, untilOutput } from '../cluster/command.js'
import { StartedNodes } from '../cluster/started-nodes.js'
import { testNeeding } from '../support/needs.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const run = promisify(execFile)
const clustor = (...words: string[]): Promise<Ended> => command(words)

test('three nodes with certificates serve whom they know, and tell others what is wrong', async (t) => {
  const names = ['n1', 'n2', 'n3'] as const
  const nodes = await StartedNodes.create(t, ['--cluster=shop'])
  const at = (name: string): string => path.join(nodes.directory, name)
  await clustor('security', 'init-ca', '--cluster', 'shop', '--out', at('ca'))
  await clustor('security', 'init-ca', '--cluster', 'shop', '--out', at('evil'))
  const issue = (who: string, out: string, ca = 'ca'): Promise<unknown> =>
    clustor('security', 'issue', '--ca', at(ca), '--as', who, '--out', at(out))
  for (const name of names) await issue(`node/${name}`, `${name}-identity`)
  await issue('client/till', 'till')
  await issue('observer/wall', 'wall')
  await issue('admin/eve', 'eve', 'evil')
  await Promise.all(
    names.map((name) => nodes.start(name, names, [`--identity=${at(`${name}-identity`)}`])),
  )
  const everywhere = names.map((name) => nodes.endpoint(name))
  const endpoints = `--endpoints=${everywhere.join(',')}`
  const as = (who: string): string => `--identity=${at(who)}`

  const put = await clustor('put', 'greeting', 'hello', endpoints, as('till'))
  t.is(put.code, 0, put.stderr)
  t.regex((await clustor('get', 'greeting', endpoints, as('wall'))).stdout, /hello/)
  t.regex((await clustor('put', 'greeting', 'bye', endpoints, as('wall'))).stderr, /ERR_FORBIDDEN/)
  t.regex(
    (await clustor('get', 'greeting', endpoints, as('eve'))).stderr,
    /ERR_CERTIFICATE|authority|certificate/,
  )
  t.not((await clustor('get', 'greeting', endpoints, '--timeout=2s')).code, 0)

  await t.notThrowsAsync(askAtHome(t, at))
  await t.notThrowsAsync(letMeshIn(t, at, endpoints))
  await t.notThrowsAsync(breakGlass(t, at, nodes.endpoint('n1')))
  await issue('node/n3', 'n3-identity')
  const renewed = { directory: at('n3-identity'), address: nodes.endpoint('n3') }
  await t.notThrowsAsync(showNew(t, nodes.process('n3'), renewed))
  await t.notThrowsAsync(revoke(t, at, everywhere))
})

testNeeding(
  'root, to run a command as another user',
  process.getuid?.() === 0,
  'another user of the machine is refused at the data directory of a node',
  async (t) => {
    const nodes = await StartedNodes.create(t, ['--cluster=shop'])
    const [ca, identity] = [path.join(nodes.directory, 'ca'), path.join(nodes.directory, 'id')]
    await clustor('security', 'init-ca', '--cluster', 'shop', '--out', ca)
    await clustor('security', 'issue', '--ca', ca, '--as', 'node/n1', '--out', identity)
    await nodes.start('n1', ['n1'], [`--identity=${identity}`])
    const put = ['put', 'greeting', 'hello', `--data-dir=${nodes.dataDir('n1')}`]

    const [owner, stranger] = [await command(put), await command(put, { uid: 65_534 })]

    t.is(owner.code, 0, owner.stderr)
    t.regex(stranger.stderr, /ERR_FORBIDDEN/)
  },
)

/** On a node's own machine its data directory is enough for its owner. */
async function askAtHome(t: ExecutionContext, at: (name: string) => string): Promise<void> {
  const home = `--data-dir=${at('n2')}`
  t.is(statSync(at('n2/admin.sock')).mode & 0o777, 0o600)
  t.is((await clustor('put', 'greeting', 'good day', home)).stderr, '')
  t.regex((await clustor('nodes', 'drain', 'n3', home)).stdout, /n3 is drained/)
  await untilOutput(() => clustor('status', home), /n1[^]*n2[^]*n3/)
  writeFileSync(at('n2.toml'), `dataDir = "${at('n2')}"\n`)
  const configured = await command(['get', 'greeting'], {
    environment: { CLUSTOR_CONFIG: at('n2.toml') },
  })
  t.regex(configured.stdout, /good day/, configured.stderr)
  t.regex((await clustor('get', 'greeting', `--data-dir=${at('ca')}`)).stderr, /ERR_UNAVAILABLE/)
}

/** A certificate that openssl made, for a name of a service mesh. */
async function letMeshIn(
  t: ExecutionContext,
  at: (name: string) => string,
  endpoints: string,
): Promise<void> {
  mkdirSync(at('web'))
  const openssl = (words: string): Promise<unknown> => run('openssl', words.split(' '))
  writeFileSync(at('web/names'), 'subjectAltName=URI:spiffe://mesh/web\n')
  await openssl(`ecparam -name prime256v1 -genkey -noout -out ${at('web/key.pem')}`)
  await openssl(`req -new -key ${at('web/key.pem')} -subj /CN=web -out ${at('web/csr')}`)
  const by = `-CA ${at('ca/ca.pem')} -CAkey ${at('ca/ca.key')} -set_serial 7 -days 1`
  const made = `-out ${at('web/cert.pem')} -extfile ${at('web/names')}`
  await openssl(`x509 -req -in ${at('web/csr')} ${by} ${made}`)
  copyFileSync(at('ca/ca.pem'), at('web/ca.pem'))
  const ask = () => clustor('get', 'greeting', endpoints, `--identity=${at('web')}`)

  t.regex((await ask()).stderr, /has no role for that name/)
  const home = `--data-dir=${at('n1')}`
  t.is((await clustor('roles', 'set', 'spiffe://mesh/web', 'observer', home)).code, 0)
  // The command may reach a node that hears of the role a moment later.
  await untilOutput(ask, /good day/)
}

/** Somebody who may not does it once, and everybody can see why. */
async function breakGlass(
  t: ExecutionContext,
  at: (name: string) => string,
  endpoint: string,
): Promise<void> {
  const glass = ['--break-glass=SnapshotOverride', '--ticket=https://tickets/7']
  await clustor(
    'security',
    'issue',
    `--ca=${at('ca')}`,
    '--as=admin/maria',
    ...glass,
    `--out=${at('glass')}`,
  )
  const take = () =>
    clustor('snapshot', 'create', `--endpoints=${endpoint}`, `--identity=${at('glass')}`)
  const first = await take()
  t.is(first.code, 0, first.stderr)
  t.regex((await take()).stderr, /was used on this node/)
  const home = `--data-dir=${at('n1')}`
  t.regex(
    (await clustor('audit', 'list', home)).stdout,
    /breakglass\/SnapshotOverride\/maria.*tickets\/7/,
  )
  t.regex((await clustor('audit', 'verify', home)).stdout, /lines verified/)
}

/** A node that gets SIGHUP shows its new certificate from then on. */
async function showNew(
  t: ExecutionContext,
  node: TestProcess,
  { directory, address }: { readonly directory: string; readonly address: string },
): Promise<void> {
  node.child.kill('SIGHUP')
  // It may have looked by itself just before.
  await node.printed(/new certificates (are in use|were found)/, 'stderr')
  const [host = '', port] = address.split(':')
  const dial = { ...(await clientTls(directory)), host, port: Number(port) }
  const socket = tls.connect(dial)
  await once(socket, 'secureConnect')
  const shown = socket.getPeerX509Certificate()?.fingerprint256
  socket.destroy()
  const issued = new X509Certificate(readFileSync(path.join(directory, 'cert.pem')))
  t.is(shown, issued.fingerprint256)
}

/** One command, on any node, and no node takes the certificate any more. */
async function revoke(
  t: ExecutionContext,
  at: (name: string) => string,
  endpoints: readonly string[],
): Promise<void> {
  const { serial } = await readCertificate(at('till/cert.pem'), Date.now())
  const home = `--data-dir=${at('n1')}`
  t.regex((await clustor('security', 'revoke', serial, home)).stdout, /is revoked on every node/)
  for (const endpoint of endpoints) {
    const words = ['get', 'greeting', `--endpoints=${endpoint}`, `--identity=${at('till')}`]
    // The other nodes hear of it a moment later.
    t.not((await untilOutput(() => clustor(...words), /revoked/)).code, 0)
  }
}

test('an address that other machines reach needs a certificate, and the refusal has the commands', async (t) => {
  const { code, stderr } = await clustor(
    ...['start', '--cluster=shop', '--node-id=n1', `--data-dir=${temporaryDirectory(t)}`],
    ...['--listen=0.0.0.0:0', '--client-listen=127.0.0.1:0'],
  )

  t.not(code, 0)
  t.regex(stderr, /ERR_TLS_REQUIRED/)
  t.regex(stderr, /clustor security issue --ca ca --as node\/n1/)
})
