import path from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import test from 'ava'
import type { ExecutionContext } from 'ava'

import { Client } from '../../src/client.js'
import {
  createAuthority,
  finishAuthorityRotation,
  issueCertificate,
  rotateAuthority,
} from '../../src/security.js'
import { StartedNodes } from '../cluster/started-nodes.js'
import { SteadyLoad } from '../cluster/steady-load.js'
import type { Name } from '../cluster/started-nodes.js'

const names = ['n1', 'n2', 'n3'] as const
const hourMs = 3_600_000
/** Nodes look at their files every ten seconds. */
const noticedMs = 12_000

/** Three processes with certificates, each of which can be replaced. */
class Shop {
  readonly nodes: StartedNodes

  constructor(nodes: StartedNodes) {
    this.nodes = nodes
  }

  at(name: string): string {
    return path.join(this.nodes.directory, `${name}-identity`)
  }

  async issue(kind: 'node' | 'client', name: string, validMs = hourMs): Promise<void> {
    const identity = { cluster: 'shop', kind, name, tenant: null }
    await issueCertificate(this.at('ca'), this.at(name), { identity, hosts: [], validMs })
  }

  async issueAll(): Promise<void> {
    for (const name of names) await this.issue('node', name)
    await this.issue('client', 'till')
  }

  start(name: Name): Promise<void> {
    return this.nodes.start(name, names, [`--identity=${this.at(name)}`])
  }
}

async function open(t: ExecutionContext): Promise<Shop> {
  const shop = new Shop(await StartedNodes.create(t, ['--cluster=shop']))
  await createAuthority(shop.at('ca'), { cluster: 'shop', days: 1 })
  await shop.issueAll()
  await Promise.all(names.map((name) => shop.start(name)))
  return shop
}

test('O03: certificates, their authority and each process are replaced under load, and no error reaches a caller', async (t) => {
  const shop = await open(t)
  await shop.issue('client', 'till', 10_000)
  const endpoints = names.map((name) => shop.nodes.endpoint(name))
  const identity = shop.at('till')
  const client = await Client.connect({ endpoints, identity, requestTimeoutMs: 60_000 })
  t.teardown(() => client.close())
  const load = new SteadyLoad(client)
  t.teardown(() => load.end())

  await rotateAuthority(shop.at('ca'), 1)
  await shop.issueAll()
  await pause(noticedMs)
  for (const name of names) {
    await shop.nodes.kill(name, name === 'n2' ? 'SIGKILL' : 'SIGTERM')
    await shop.start(name)
    await shop.nodes.untilCaughtUp([name])
  }
  await finishAuthorityRotation(shop.at('ca'))
  await shop.issueAll()
  await pause(noticedMs)
  await shop.nodes.kill('n1', 'SIGTERM')
  await shop.start('n1')
  await shop.nodes.untilCaughtUp(['n1'])
  await load.end()

  t.deepEqual(load.errors, [])
  t.not(load.acknowledged.length, 0)
  t.deepEqual(await load.missing(), [])
})
