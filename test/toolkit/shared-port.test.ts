import { execFile } from 'node:child_process'
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { readFile, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import path from 'node:path'
import tls from 'node:tls'
import { promisify } from 'node:util'
import test from 'ava'
import type { ExecutionContext } from 'ava'
import { replaceFile } from '../../src/os/replace-file.js'
import * as security from '../../src/security.js'
import { Gate, HttpClient, SharedPort } from '../../src/service.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import { hasOpenSsl } from '../support/find-program.js'
import { testNeeding } from '../support/needs.js'

const { Credentials, filesIn } = security
const hourMs = 3_600_000
const wanted = (kind: security.IdentityKind, validMs = hourMs): security.CertificateRequest => ({
  identity: { cluster: 'shop', kind, name: 'x', tenant: null },
  hosts: ['127.0.0.1'],
  validMs,
})

async function site(t: ExecutionContext): Promise<(...parts: string[]) => string> {
  const directory = temporaryDirectory(t)
  const at = (...parts: string[]): string => path.join(directory, ...parts)
  await security.createAuthority(at('ca'), { cluster: 'shop', days: 2 })
  return at
}

/** A port that answers with the caller's name or the refusal's message. */
async function open(t: ExecutionContext, directory: string) {
  const credentials = await Credentials.open(filesIn(directory), 'shop')
  const gate = new Gate({ credentials, localRole: 'observer' })
  const http = createServer((request, response) => {
    try {
      response.end(gate.identify(request).name)
    } catch (error) {
      response.end((error as Error).message)
    }
  })
  const shared = new SharedPort({ credentials, onHttp: (each) => http.emit('connection', each) })
  await shared.listen('127.0.0.1:0')
  t.teardown(async () => {
    credentials.close()
    await shared.close()
  })
  const { port } = shared.server.address() as AddressInfo
  const ask = async (options?: tls.ConnectionOptions): Promise<string> =>
    (await new HttpClient(options).request(`http${options ? 's' : ''}://127.0.0.1:${port}`)).text()
  const connect = async (options: tls.ConnectionOptions): Promise<tls.TLSSocket> => {
    const socket = tls.connect({ ...options, host: '127.0.0.1', port }).resume()
    await once(socket, 'secureConnect')
    return socket.on('error', () => undefined)
  }
  return { credentials, ask, connect }
}

test('one port serves plain HTTP and TLS, and closes a connection whose certificate ends', async (t) => {
  const at = await site(t)
  await security.issueCertificate(at('ca'), at('node'), wanted('node'))
  const { serial } = await security.issueCertificate(at('ca'), at('client'), wanted('client'))
  const { credentials, ask, connect } = await open(t, at('node'))
  const client = await security.clientTls(at('client'))

  t.is(await ask(), 'local')
  t.is(await ask(client), 'spiffe://shop/client/x')

  const socket = await connect(client)
  socket.write('GET / HTTP/1.1\r\nhost: x\r\n\r\n')
  await once(socket, 'data')
  credentials.obey({ roles: {}, revoked: { [serial]: Infinity } })
  await new Promise((resolve) => socket.once('close', resolve))
  t.regex(await ask(client), /was revoked/)
})

testNeeding(
  'OpenSSL',
  hasOpenSsl(),
  'a CA file with only an intermediate trusts what that CA issued, and not its sibling',
  async (t) => {
    const at = await site(t)
    await writeFile(at('ext'), 'basicConstraints=critical,CA:true\nkeyUsage=keyCertSign\n')
    for (const name of ['mid', 'sibling']) {
      await security.createAuthority(at(name), { cluster: 'shop', days: 2 })
      const script = `openssl req -new -key ${name}/ca.key -subj /CN=${name} |
      openssl x509 -req -CA ca/ca.pem -CAkey ca/ca.key -days 1 -extfile ext -out ${name}/ca.pem`
      await promisify(execFile)('sh', ['-c', script], { cwd: at() })
      await security.issueCertificate(at(name), at(`${name}-client`), wanted('client'))
    }
    await security.issueCertificate(at('mid'), at('node'), wanted('node'))
    const { ask } = await open(t, at('node'))
    const client = await security.clientTls(at('mid-client'))
    const other = await security.clientTls(at('sibling-client'))

    t.is(await ask(client), 'spiffe://shop/client/x')
    t.regex(await ask({ ...other, ca: client.ca }), /not from an authority that this node trusts/)
  },
)

test('a renewal by signing request is served at once, and a wrong one changes nothing', async (t) => {
  const at = await site(t)
  await security.issueCertificate(at('ca'), at('node'), wanted('node'))
  const { credentials, connect } = await open(t, at('node'))
  const read = (name: string): Promise<string> => readFile(at('ca', name), 'utf8')
  const authority = { certificate: await read('ca.pem'), key: await read('ca.key') }
  const install = async (by: typeof authority, request: string): Promise<string> => {
    const certificate = await security.signRequest(by, request, wanted('node'))
    await security.installRenewal(credentials, certificate)
    return new X509Certificate(certificate).serialNumber
  }
  const outdated = await security.requestRenewal(credentials, 'x')
  const request = await security.requestRenewal(credentials, 'x')

  await t.throwsAsync(install(authority, 'text'), { code: 'ERR_INVALID_ARGUMENT' })
  await t.throwsAsync(install(authority, outdated), { message: /newest signing request/ })
  await t.throwsAsync(install(await security.generateAuthority('shop', 1), request), {
    message: /not signed by the authority/,
  })
  t.false(credentials.refresh())

  const serial = await install(authority, request)
  const socket = await connect(credentials.dialOptions())
  t.is(socket.getPeerCertificate().serialNumber, serial)
})

test('a renewal that a crash interrupted is completed at the next start', async (t) => {
  const at = await site(t)
  await security.issueCertificate(at('ca'), at('node'), wanted('node'))
  const { credentials } = await open(t, at('node'))
  const read = (name: string): Promise<string> => readFile(at('ca', name), 'utf8')
  const authority = { certificate: await read('ca.pem'), key: await read('ca.key') }
  const serialAfterStart = async (): Promise<string> => {
    const started = await security.Credentials.open(credentials.files, 'shop')
    started.close()
    return started.certificate.serialNumber
  }

  const request = await security.requestRenewal(credentials, 'x')
  t.is(await serialAfterStart(), credentials.certificate.serialNumber)

  const certificate = await security.signRequest(authority, request, wanted('node'))
  await replaceFile(credentials.files.certFile, certificate)
  t.is(await serialAfterStart(), new X509Certificate(certificate).serialNumber)
})

test('clustor/service loads neither the addon nor fastify', async (t) => {
  const script = `await import(${JSON.stringify(new URL('../../src/service.js', import.meta.url))})
    const { createRequire } = await import('node:module')
    console.log(Object.keys(createRequire(process.execPath).cache).join('\\n'))`
  const words = ['--input-type=module', '-e', script]

  const { stdout } = await promisify(execFile)(process.execPath, words)

  t.notRegex(stdout, /fastify|string-width|\.node$/m)
})
