import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { appendFile, mkdir } from 'node:fs/promises'
import type { AddressInfo } from 'node:net'
import path from 'node:path'
import tls from 'node:tls'
import { promisify } from 'node:util'
import test from 'ava'
import { ClustorError } from '../../src/base/errors.js'
import {
  createAuthority,
  issueCertificate,
  revokeCertificate,
  rotateAuthority,
} from '../../src/security/authority.js'
import { Credentials, clientTls, filesIn } from '../../src/security/credentials.js'
import type { IdentityKind } from '../../src/security/identity.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import { hasOpenSsl } from '../support/find-program.js'
import { testNeeding } from '../support/needs.js'

const run = promisify(execFile)
const hourMs = 3_600_000

/** Two authorities that call themselves the same, and certificates of both. */
async function certificates(directory: string): Promise<(name: string) => string> {
  const at = (name: string): string => path.join(directory, name)
  const issue = (ca: string, kind: IdentityKind, name: string, out: string, validMs = hourMs) =>
    issueCertificate(at(ca), at(out), {
      identity: { cluster: 'shop', kind, name, tenant: null },
      hosts: ['localhost'],
      validMs,
    })
  await createAuthority(at('ca'), { cluster: 'shop', days: 2 })
  await createAuthority(at('evil'), { cluster: 'shop', days: 2 })
  await issue('ca', 'node', 'n1', 'n1')
  await issue('ca', 'client', 'till', 'till')
  await issue('ca', 'client', 'old', 'old', -1_000)
  const { serial } = await issue('ca', 'admin', 'eve', 'revoked')
  await revokeCertificate(at('ca'), serial)
  await issue('evil', 'node', 'n1', 'forged')
  return at
}

/** What the gate says to a caller with these options. */
async function ask(credentials: Credentials, options: tls.ConnectionOptions): Promise<unknown> {
  const server = tls.createServer(credentials.listenOptions(), (socket) => {
    socket.on('error', () => undefined)
    socket.end(JSON.stringify(answer(credentials, socket)))
  })
  credentials.follow(server)
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  const socket = tls.connect({ ...options, host: '127.0.0.1', port })
  const chunks: Buffer[] = []
  socket.on('data', (chunk: Buffer) => chunks.push(chunk))
  try {
    await once(socket, 'close')
  } finally {
    server.close()
  }
  return JSON.parse(Buffer.concat(chunks).toString())
}

function answer(credentials: Credentials, socket: tls.TLSSocket): unknown {
  try {
    const { name, role, node } = credentials.admit(socket)
    return { name, role, node }
  } catch (error) {
    if (!(error instanceof ClustorError)) throw error
    return { code: error.code, check: error.fields.check }
  }
}

test('the gate knows whom a certificate is for, and says what is wrong with another', async (t) => {
  const at = await certificates(temporaryDirectory(t))
  const files = { ...filesIn(at('n1')), revokedFile: path.join(at('ca'), 'revoked.txt') }
  const credentials = await Credentials.open(files, 'shop')
  t.teardown(() => credentials.close())
  const as = async (name: string): Promise<unknown> => {
    const { ca: _, ...own } = await clientTls(at(name))
    return ask(credentials, { ...own, ca: credentials.dialOptions().ca })
  }

  t.deepEqual(await as('till'), { name: 'spiffe://shop/client/till', role: 'client', node: null })
  t.deepEqual(await as('n1'), { name: 'spiffe://shop/node/n1', role: 'admin', node: 'n1' })
  t.deepEqual(await as('old'), { code: 'ERR_CERTIFICATE', check: 'expired' })
  t.deepEqual(await as('revoked'), { code: 'ERR_CERTIFICATE', check: 'revoked' })
  t.deepEqual(await as('forged'), { code: 'ERR_CERTIFICATE', check: 'authority' })
  const { ca } = credentials.dialOptions()
  const nobody = { ca, checkServerIdentity: () => undefined }
  t.deepEqual(await ask(credentials, nobody), { code: 'ERR_CERTIFICATE', check: 'missing' })
})

testNeeding(
  'OpenSSL',
  hasOpenSsl(),
  'a certificate that openssl made is let in once its name has a role',
  async (t) => {
    const at = await certificates(temporaryDirectory(t))
    await mkdir(at('mesh'))
    const mesh = (name: string): string => path.join(at('mesh'), name)
    const ca = path.join(at('ca'), 'ca')
    await run('openssl', [
      ...[
        'req',
        '-newkey',
        'ec',
        '-pkeyopt',
        'ec_paramgen_curve:P-256',
        '-nodes',
        '-subj',
        '/CN=till',
      ],
      ...['-keyout', mesh('key.pem'), '-out', mesh('request.pem')],
    ])
    await appendFile(mesh('names.cnf'), 'subjectAltName=DNS:till.shop.example\n')
    await run('openssl', [
      ...['x509', '-req', '-in', mesh('request.pem'), '-CA', `${ca}.pem`, '-CAkey', `${ca}.key`],
      ...['-CAcreateserial', '-days', '1', '-extfile', mesh('names.cnf'), '-out', mesh('cert.pem')],
    ])
    await run('cp', [`${ca}.pem`, mesh('ca.pem')])
    const credentials = await Credentials.open(filesIn(at('n1')), 'shop')
    t.teardown(() => credentials.close())

    t.deepEqual(await ask(credentials, await clientTls(at('mesh'))), {
      code: 'ERR_CERTIFICATE',
      check: 'identity',
    })
    const mesh2 = { ...filesIn(at('n1')), nodes: ['till.shop.example'] }
    const trusting = await Credentials.open(mesh2, 'shop')
    t.teardown(() => trusting.close())
    t.like(await ask(trusting, await clientTls(at('mesh'))), { role: 'admin', node: '*' })
    credentials.setRoles(new Map([['DNS:till.shop.example', 'observer']]))
    t.deepEqual(await ask(credentials, await clientTls(at('mesh'))), {
      name: 'DNS:till.shop.example',
      role: 'observer',
      node: null,
    })
  },
)

test('who trusts the authority before takes a certificate of its successor, too', async (t) => {
  const at = await certificates(temporaryDirectory(t))
  const credentials = await Credentials.open(filesIn(at('n1')), 'shop')
  t.teardown(() => credentials.close())
  await rotateAuthority(at('ca'), 2)
  const identity = { cluster: 'shop', kind: 'client', name: 'new', tenant: null } as const
  await issueCertificate(at('ca'), at('new'), { identity, hosts: [], validMs: hourMs })

  t.like(await ask(credentials, await clientTls(at('new'))), { role: 'client' })
})

test('new files are taken without a restart; files that do not fit are reported, and the old ones stay', async (t) => {
  const at = await certificates(temporaryDirectory(t))
  const problems: ClustorError[] = []
  const credentials = await Credentials.open(filesIn(at('n1')), 'shop', (error) => {
    problems.push(error)
  })
  t.teardown(() => credentials.close())
  const before = credentials.certificate.serialNumber

  t.false(credentials.refresh())
  await run('cp', [path.join(at('till'), 'key.pem'), path.join(at('n1'), 'key.pem')])
  t.false(credentials.refresh())
  t.is(problems[0]?.code, 'ERR_CERTIFICATE_FILES')
  await run('cp', [path.join(at('till'), 'cert.pem'), path.join(at('n1'), 'cert.pem')])
  t.true(credentials.refresh())
  t.not(credentials.certificate.serialNumber, before)
})

test('a client does not talk to a node of another name or cluster', async (t) => {
  const at = await certificates(temporaryDirectory(t))
  const credentials = await Credentials.open(filesIn(at('n1')), 'shop')
  t.teardown(() => credentials.close())

  const wrongCluster = await clientTls(at('till'), 'bank')
  await t.throwsAsync(ask(credentials, wrongCluster), { code: 'ERR_CERTIFICATE' })
  await t.throwsAsync(ask(credentials, credentials.dialOptions('n2')), {
    code: 'ERR_CERTIFICATE',
    message: /not for node n2 of cluster shop/,
  })
})
