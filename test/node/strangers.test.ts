import { execFile } from 'node:child_process'
import path from 'node:path'
import { promisify } from 'node:util'
import test from 'ava'
import type { ExecutionContext } from 'ava'

import { Client } from '../../src/client.js'
import { KeyValueMachine } from '../../src/key-value/machine.js'
import type { Node } from '../../src/node/node.js'
import { clientTls } from '../../src/security.js'
import { frameTypes } from '../../src/transport/wire/frame-types.js'
import { freeAddresses } from '../../src/testing/loopback.js'
import { until } from '../../src/testing.js'
import { RawClient } from '../support/raw-client.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import { shop } from '../cluster/certified-shop.js'
import type { Shop } from '../cluster/certified-shop.js'
import { findProgram, hasOpenSsl } from '../support/find-program.js'
import { testNeeding } from '../support/needs.js'

const run = promisify(execFile)
const machines = { 'key-value': () => new KeyValueMachine() }

/** What a program of others prints, whether it ends well or not. */
async function printed(program: string, ...words: readonly string[]): Promise<string> {
  const ending = run(program, words, { timeout: 20_000 }).catch((error: unknown) => error)
  const { stdout, stderr } = (await ending) as { stdout: string; stderr: string }
  return stdout + stderr
}

/** Two nodes that know each other; then the second one ends. */
async function leftAlone(t: ExecutionContext, { open, issue }: Shop): Promise<Node> {
  const [a = '', b = '', c = '', d = ''] = await freeAddresses(4)
  const members = { n1: { listen: a, clientListen: b }, n2: { listen: c, clientListen: d } }
  const dataDir = path.join(temporaryDirectory(t), 'n2')
  const identity = await issue('node', 'n2')
  const nodes = [
    open({ members, machines }),
    open({ members, machines, nodeId: 'n2', dataDir, identity }),
  ]
  const [first, second] = (await Promise.all(nodes)) as [Node, Node]
  t.teardown(() => first.close())
  await Promise.all([first.ready(), second.ready()])
  await second.close()
  return first
}

test('nobody speaks as a node without the certificate of that node', async (t) => {
  const made = await shop(t)
  const node = await leftAlone(t, made)
  const hello = { purpose: 'peer', cluster: 'shop', node: 'n2', replica: 2, to: 1 }
  const claim = async (identity: string): Promise<RawClient> => {
    const peer = await RawClient.connect(node.status().listen, hello, await clientTls(identity))
    t.teardown(() => peer.socket.destroy())
    await until(() => peer.bodies.length > 0, { what: 'an answer' })
    return peer
  }

  for (const kind of ['client', 'admin'] as const) {
    const { refusal } = await claim(await made.issue(kind, `eve-${kind}`))
    t.is(refusal?.code, 'ERR_CERTIFICATE')
    t.is(refusal?.fields.check, 'identity')
    // What a node is asked for next is told to nobody else.
    t.notRegex(JSON.stringify(refusal?.fields), /incarnation|epoch|known/)
  }
  t.is((await claim(await made.issue('node', 'n3'))).refusal?.code, 'ERR_CERTIFICATE')
  t.is((await claim(await made.issue('node', 'n2'))).countOf(frameTypes.welcome), 1)
})

testNeeding(
  'curl and OpenSSL',
  findProgram('curl') !== null && hasOpenSsl(),
  'curl and openssl hear why they are refused, and curl is served with a certificate',
  async (t) => {
    const { open, issue } = await shop(t)
    const node = await open({ machines, admin: { listen: '0.0.0.0:0' } })
    t.teardown(() => node.close())
    await node.ready()
    const wall = await issue('observer', 'wall')
    const at = (file: string): string => path.join(wall, file)
    const port = node.admin?.addresses[0]?.split(':').at(-1) ?? ''
    const curl = (to: string, ...words: readonly string[]): Promise<string> =>
      printed(
        'curl',
        ...['--silent', '--show-error', '--write-out', ' %{http_code}', '--cacert', at('ca.pem')],
        ...[...words, `https://127.0.0.1:${port}${to}`],
      )
    const certified = ['--cert', at('cert.pem'), '--key', at('key.pem')]

    t.regex(await curl('/v1/status'), /ERR_CERTIFICATE.*"check":"missing".* 401$/)
    t.regex(await curl('/livez'), / 200$/)
    t.regex(await curl('/v1/status', ...certified), /"node":"n1".* 200$/)
    t.regex(
      await curl('/v1/nodes/n1:drain', ...certified, '--request', 'POST'),
      /ERR_FORBIDDEN.* 403$/,
    )
    t.regex(await curl('/livez', '--tls-max', '1.2'), /alert protocol version/)
    const plain = (to: string): Promise<string> => printed('curl', '-s', `127.0.0.1:${port}${to}`)
    t.is(await plain('/livez'), '{"status":"ok"}')
    t.regex(await plain('/v1/status'), /without HTTPS.*only probes and metrics/)
    const { listen, clientListen } = node.status()
    for (const address of [listen, clientListen]) {
      const refusal = { code: 'ERR_CERTIFICATE', message: /--identity/ }
      await t.throwsAsync(Client.connect({ endpoints: [address] }), refusal)
      const words = ['s_client', '-connect', address, '-CAfile', at('ca.pem'), '-quiet']
      t.regex(await printed('openssl', ...words), /the caller presented no certificate/)
      t.regex(await printed('openssl', ...words, '-tls1_2'), /alert protocol version/)
    }
  },
)
