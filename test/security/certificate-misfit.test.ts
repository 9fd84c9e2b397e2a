import { appendFileSync, copyFileSync, readFileSync } from 'node:fs'
import path from 'node:path'
import test from 'ava'
import type { ExecutionContext } from 'ava'

import { Node } from '../../src/index.js'
import { TaskGroup } from '../../src/node/common/task-group.js'
import { watchCertificate } from '../../src/node/observe/certificate-watch.js'
import { createAuthority, issueCertificate, rotateAuthority } from '../../src/security.js'
import type { Identity } from '../../src/security.js'
import { findMisfit } from '../../src/security/certificate-misfit.js'
import { Credentials, filesIn } from '../../src/security/credentials.js'
import { clustor } from '../cluster/command.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const hourMs = 3_600_000

/** A CA of the cluster shop, and a directory for a certificate. */
async function prepare(t: ExecutionContext) {
  const [ca, out] = [temporaryDirectory(t), temporaryDirectory(t)]
  await createAuthority(ca, { cluster: 'shop', days: 2 })
  const issue = (owner: Partial<Identity> = {}, validMs = hourMs) => {
    const identity = { cluster: 'shop', kind: 'node', name: 'n1', tenant: null, ...owner } as const
    return issueCertificate(ca, out, { identity, hosts: [], validMs })
  }
  const open = async (nodes: string[] = []): Promise<Credentials> => {
    const credentials = await Credentials.open({ ...filesIn(out), nodes }, 'shop')
    t.teardown(() => credentials.close())
    return credentials
  }
  return { ca, out, issue, open }
}

for (const [owner, name] of [
  [{ cluster: 'other' }, 'spiffe://other/node/n1'],
  [{ name: 'n2' }, 'spiffe://shop/node/n2'],
  [{ kind: 'client' }, 'spiffe://shop/client/n1'],
] as const) {
  test(`a certificate for ${name} does not fit n1 of shop, unless the nodes share that name`, async (t) => {
    const { issue, open } = await prepare(t)
    await issue(owner)

    t.deepEqual((await open()).misfit('n1'), {
      check: 'identity',
      text: `is for ${name}, not for the node n1 of the cluster shop`,
    })
    t.is((await open([name])).misfit('n1'), null)
  })
}

test('a certificate fits only if the CA file trusts its issuer, also through a rotation', async (t) => {
  const [own, other] = [await prepare(t), await prepare(t)]
  const oldAuthority = path.join(other.out, 'old.pem')
  copyFileSync(path.join(own.ca, 'ca.pem'), oldAuthority)
  await rotateAuthority(own.ca, 2)
  await own.issue()
  const { caFile } = filesIn(own.out)

  copyFileSync(path.join(other.ca, 'ca.pem'), caFile)
  t.is((await own.open()).misfit('n1')?.check, 'authority')
  appendFileSync(caFile, readFileSync(oldAuthority))
  t.is((await own.open()).misfit('n1'), null)
})

test("a single node serves its clients under another node's name, and with a CA file for them alone", async (t) => {
  const [own, clients] = [await prepare(t), await prepare(t)]
  const checkAlone = async () => (await own.open()).misfit('n1', { isAlone: true })?.check

  await own.issue({ name: 'other' })
  copyFileSync(path.join(clients.ca, 'ca.pem'), filesIn(own.out).caFile)
  t.is(await checkAlone(), undefined)
  const problems: string[] = []
  const node = await Node.open({
    cluster: 'shop',
    nodeId: 'n1',
    dataDir: temporaryDirectory(t),
    listen: '127.0.0.1:0',
    clientListen: '127.0.0.1:0',
    identity: own.out,
    onProblem: ({ message }) => problems.push(message),
  })
  const reasons = await node.why.reasons().finally(() => node.close())
  t.notRegex(JSON.stringify([problems, reasons]), /certificate of n1 (is for|was issued)/)

  for (const owner of [{ cluster: 'other' }, { kind: 'client' }] as const) {
    await own.issue(owner)
    t.is(await checkAlone(), 'identity')
  }
})

test('a certificate does not fit outside its period, or after its revocation', async (t) => {
  const { issue, open } = await prepare(t)
  const { serial } = await issue()
  const credentials = await open()
  const { certificate, expiresAtMs } = credentials
  const own = { certificate, expiresAtMs, isTrusted: true, isRevoked: false }
  const checkAt = (nowMs: number) =>
    findMisfit({ ...own, nodeNames: new Set() }, { cluster: 'shop', node: 'n1' }, nowMs)?.check

  t.deepEqual(
    [-hourMs, 0, 2 * hourMs].map((offsetMs) => checkAt(Date.now() + offsetMs)),
    ['not-yet', undefined, 'expired'],
  )
  credentials.obey({ roles: {}, revoked: { [serial]: 0 } })
  t.is(credentials.misfit('n1')?.check, 'revoked')
})

test('a node reports an expired certificate at once, with the command that renews it', async (t) => {
  const { issue, open } = await prepare(t)
  await issue({}, -60_000)
  const [tasks, messages] = [new TaskGroup(), [] as string[]]
  t.teardown(() => tasks.close())

  watchCertificate(await open(), 'n1', { isAlone: true }, tasks, ({ message }) =>
    messages.push(message),
  )

  t.is(messages.length, 1)
  t.regex(messages.join(), /^the certificate of n1 expired at .*clustor security issue --ca/)
})

test("a CA issues for another cluster's name, and only its own renewal keeps that name", async (t) => {
  const { ca, out } = await prepare(t)
  const unrelated = temporaryDirectory(t)
  await createAuthority(unrelated, { cluster: 'bank', days: 2 })
  const issue = async (authority: string, ...flags: string[]): Promise<unknown> => {
    const words = ['security', 'issue', '--ca', authority, '--as=node/n1', '--out', out, '--json']
    return (JSON.parse((await clustor([...words, ...flags])).stdout) as { names: unknown }).names
  }
  const restored = ['URI:spiffe://shop-restored/node/n1', 'DNS:one.example']

  await issue(ca, '--host=one.example')
  t.deepEqual(await issue(ca, '--cluster=shop-restored'), restored)
  t.deepEqual(await issue(ca), restored)
  t.deepEqual(await issue(unrelated), [
    'URI:spiffe://bank/node/n1',
    'DNS:localhost',
    'IP Address:127.0.0.1',
  ])
  t.is((await clustor(['security', 'issue', '--ca', ca, '--cluster=a/b', '--out', out])).code, 2)
})
