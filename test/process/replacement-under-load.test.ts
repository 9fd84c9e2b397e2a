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

  /** Resolves when a node follows or leads again with everything that was committed before. */
  async whole(name: string): Promise<void> {
    const endpoints = [this.nodes.endpoint(name)]
    const client = await Client.connect({ endpoints, identity: this.at('till') })
    try {
      for (;;) {
        const status = await client.status({ partition: 'default' }).catch(() => null)
        const {
          leader = null,
          lastIndex = 0,
          appliedIndex = 0,
        } = (status ?? {}) as Partial<Record<string, unknown>>
        if (leader !== null && Number(lastIndex) - Number(appliedIndex) < 1_000) return
        await pause(50)
      }
    } finally {
      await client.close()
    }
  }
}

/** Writers that go on until they are told to stop; each counts its own key up. */
function load(client: Client, count: number) {
  const written = Array.from({ length: count }, () => 0)
  const errors: unknown[] = []
  let isOver = false
  const write = async (writer: number): Promise<void> => {
    while (!isOver) {
      const next = (written[writer] ?? 0) + 1
      try {
        await client.keyValue('default').put(`writer${writer}`, String(next))
        written[writer] = next
      } catch (error) {
        errors.push(error)
      }
    }
  }
  const writers = written.map((_, writer) => write(writer))
  return {
    written,
    errors,
    end: async () => {
      isOver = true
      await Promise.all(writers)
    },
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
  const client = await Client.connect({ endpoints, identity, requestTimeoutMs: 30_000 })
  t.teardown(() => client.close())
  const { written, errors, end } = load(client, 8)

  await rotateAuthority(shop.at('ca'), 1)
  await shop.issueAll()
  await pause(noticedMs)
  for (const name of names) {
    await shop.nodes.kill(name, name === 'n2' ? 'SIGKILL' : 'SIGTERM')
    await shop.start(name)
    await shop.whole(name)
  }
  await finishAuthorityRotation(shop.at('ca'))
  await shop.issueAll()
  await pause(noticedMs)
  await shop.nodes.kill('n1', 'SIGTERM')
  await shop.start('n1')
  await shop.whole('n1')
  await end()

  t.deepEqual(errors, [])
  for (const [writer, count] of written.entries()) {
    const row = await client.keyValue('default').get(`writer${writer}`)
    t.is(Buffer.from(row?.value ?? []).toString(), String(count))
  }
  t.log(`${written.reduce((sum, count) => sum + count, 0)} writes`)
})
