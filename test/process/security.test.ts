import { execFile, spawn } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { copyFileSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import { fileURLToPath } from 'node:url'
import tls from 'node:tls'
import { promisify } from 'node:util'
import test from 'ava'
import type { ExecutionContext } from 'ava'
import { freeAddresses } from '../../src/cli/dev/free-ports.js'
import { clientTls, readCertificate } from '../../src/security.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const run = promisify(execFile)
const command = fileURLToPath(new URL('../../src/cli/main.js', import.meta.url))

/** Runs `clustor`, and answers with what it printed, also when it failed. */
async function clustor(...words: string[]): Promise<Ended> {
  return clustorWith({}, ...words)
}

interface Ended {
  readonly code: number
  readonly out: string
  readonly err: string
}

async function clustorWith(
  { uid, ...variables }: { readonly uid?: number; readonly CLUSTOR_CONFIG?: string },
  ...words: string[]
): Promise<Ended> {
  try {
    const env = { ...process.env, ...variables }
    const as = uid === undefined ? {} : { uid }
    const { stdout, stderr } = await run(process.execPath, [command, ...words], { env, ...as })
    return { code: 0, out: stdout, err: stderr }
  } catch (error) {
    const { code, stdout, stderr } = error as { code: number; stdout: string; stderr: string }
    return { code, out: stdout, err: stderr }
  }
}

test('three nodes with certificates serve whom they know, and tell others what is wrong', async (t) => {
  const directory = temporaryDirectory(t)
  const at = (name: string): string => path.join(directory, name)
  const names = ['n1', 'n2', 'n3']
  const addresses = await freeAddresses(3)
  await clustor('security', 'init-ca', '--cluster', 'shop', '--out', at('ca'))
  await clustor('security', 'init-ca', '--cluster', 'shop', '--out', at('evil'))
  const issue = (who: string, out: string, ca = 'ca'): Promise<unknown> =>
    clustor('security', 'issue', '--ca', at(ca), '--as', who, '--out', at(out))
  for (const name of names) await issue(`node/${name}`, name)
  await issue('client/till', 'till')
  await issue('observer/wall', 'wall')
  await issue('admin/eve', 'eve', 'evil')
  const members = names
    .map((name, i) => `${name}=${addresses[i]?.listen ?? ''}/${addresses[i]?.clientListen ?? ''}`)
    .join(',')
  const nodes = new Map<string, ChildProcess>()
  const listening = names.map(async (name) => {
    const flags = ['--cluster=shop', `--node-id=${name}`, `--data-dir=${at(`data-${name}`)}`]
    const child = spawn(
      process.execPath,
      [
        command,
        'start',
        ...flags,
        `--members=${members}`,
        `--identity=${at(name)}`,
        '--admin-listen=none',
      ],
      { stdio: ['ignore', 'pipe', 'pipe'] },
    )
    nodes.set(name, child)
    child.stderr.pipe(process.stderr, { end: false })
    t.teardown(() => child.kill('SIGKILL'))
    await once(createInterface({ input: child.stdout }), 'line')
  })
  await Promise.all(listening)
  const endpoints = `--endpoints=${addresses.map(({ clientListen }) => clientListen).join(',')}`
  const as = (who: string): string => `--identity=${at(who)}`

  const put = await clustor('put', 'greeting', 'hello', endpoints, as('till'))
  t.is(put.code, 0, put.err)
  t.regex((await clustor('get', 'greeting', endpoints, as('wall'))).out, /hello/)
  t.regex((await clustor('put', 'greeting', 'bye', endpoints, as('wall'))).err, /ERR_FORBIDDEN/)
  t.regex(
    (await clustor('get', 'greeting', endpoints, as('eve'))).err,
    /ERR_CERTIFICATE|authority|certificate/,
  )
  t.not((await clustor('get', 'greeting', endpoints, '--timeout=2s')).code, 0)

  await t.notThrowsAsync(askAtHome(t, at))
  await t.notThrowsAsync(letMeshIn(t, at, endpoints))
  await t.notThrowsAsync(breakGlass(t, at, addresses[0]?.clientListen ?? ''))
  await issue('node/n3', 'n3')
  const renewed = { directory: at('n3'), address: addresses[2]?.clientListen ?? '' }
  await t.notThrowsAsync(showNew(t, nodes.get('n3') as ChildProcess, renewed))
  const everywhere = addresses.map(({ clientListen }) => clientListen)
  await t.notThrowsAsync(revoke(t, at, everywhere))
})

/** On a node's own machine its data directory is enough, for its owner and for nobody else. */
async function askAtHome(t: ExecutionContext, at: (name: string) => string): Promise<void> {
  const home = `--data-dir=${at('data-n2')}`
  t.is(statSync(at('data-n2/admin.sock')).mode & 0o777, 0o600)
  t.is((await clustor('put', 'greeting', 'good day', home)).err, '')
  t.regex((await clustor('nodes', 'drain', 'n3', home)).out, /n3 leads nothing/)
  t.regex((await clustor('status', home)).out, /n1[^]*n2[^]*n3/)
  writeFileSync(at('n2.toml'), `dataDir = "${at('data-n2')}"\n`)
  const configured = await clustorWith({ CLUSTOR_CONFIG: at('n2.toml') }, 'get', 'greeting')
  t.regex(configured.out, /good day/, configured.err)
  t.regex((await clustor('get', 'greeting', `--data-dir=${at('ca')}`)).err, /ERR_UNAVAILABLE/)
  if (process.getuid?.() !== 0) return
  const stranger = await clustorWith({ uid: 65_534 }, 'get', 'greeting', home)
  t.regex(stranger.err, /ERR_FORBIDDEN/)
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

  t.regex((await ask()).err, /gave that name no role/)
  const home = `--data-dir=${at('data-n1')}`
  t.is((await clustor('roles', 'set', 'spiffe://mesh/web', 'observer', home)).code, 0)
  t.regex((await ask()).out, /good day/)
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
  t.is(first.code, 0, first.err)
  t.regex((await take()).err, /was used on this node/)
  const home = `--data-dir=${at('data-n1')}`
  t.regex(
    (await clustor('audit', 'list', home)).out,
    /breakglass\/SnapshotOverride\/maria.*tickets\/7/,
  )
  t.regex((await clustor('audit', 'verify', home)).out, /lines in order/)
}

/** A node that gets SIGHUP shows its new certificate from then on. */
async function showNew(
  t: ExecutionContext,
  node: ChildProcess,
  { directory, address }: { readonly directory: string; readonly address: string },
): Promise<void> {
  const lines = createInterface({ input: node.stderr as Readable })
  // It may have looked by itself just before, and may say other things besides.
  const said = new Promise<void>((resolve) => {
    lines.on('line', (line) => {
      if (/new certificates (are in use|were found)/.test(line)) resolve()
    })
  })
  node.kill('SIGHUP')
  await said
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
  const home = `--data-dir=${at('data-n1')}`
  t.regex((await clustor('security', 'revoke', serial, home)).out, /no node takes certificate/)
  for (const endpoint of endpoints) {
    const words = ['get', 'greeting', `--endpoints=${endpoint}`, `--identity=${at('till')}`]
    // The other nodes hear of it a moment later.
    let answer = await clustor(...words)
    while (answer.code === 0) answer = await clustor(...words)
    t.regex(answer.err, /revoked/)
  }
}

test('an address that other machines reach needs a certificate, and the refusal has the commands', async (t) => {
  const { code, err } = await clustor(
    ...['start', '--cluster=shop', '--node-id=n1', `--data-dir=${temporaryDirectory(t)}`],
    ...['--listen=0.0.0.0:0', '--client-listen=127.0.0.1:0'],
  )

  t.not(code, 0)
  t.regex(err, /ERR_TLS_REQUIRED/)
  t.regex(err, /clustor security issue --ca ca --as node\/n1/)
})
