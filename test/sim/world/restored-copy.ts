/** The last check of a seed: a cluster that is restored from the backup holds what the running one does. */
import { setTimeout as sleep } from 'node:timers/promises'

import type { Client } from '../../../src/client.js'
import { backUpCluster } from '../../campaign/operations/backups.js'
import { succeed } from '../../campaign/operations/commands.js'
import { eventually, expect } from '../../campaign/violation.js'
import type { WorldOperator } from './operator.js'
import { checkEqual } from './workload/checks.js'
import { tally, typedPartition } from './workload/tally.js'
import { readTenant } from './workload/tenants.js'
import type { Row } from './workload/tally.js'

const copy = 'restored'
/** For the writes that the clients have left under way. */
const settleMs = 2_000

/** @throws Violation */
export async function compareWithBackup(operator: WorldOperator): Promise<void> {
  const { nodes, program, tenants } = operator
  using _awake = program.keepAwake([typedPartition])
  await operator.stopClients()
  await sleep(settleMs)
  const rows = await eventually(`${typedPartition} is readable`, () =>
    nodes.ask(nodes.names, readRows),
  )
  const tenantRows = await Promise.all(
    tenants.all.map((tenant) =>
      eventually(`${tenant.name} is readable`, () =>
        nodes.ask(nodes.names, (each) => readTenant(each, tenant)),
      ),
    ),
  )
  await backUpCluster(operator)
  const { backupDir } = nodes
  await succeed(nodes, 'backup', 'verify', backupDir)
  await succeed(
    nodes,
    'backup',
    'restore',
    backupDir,
    `--to=${nodes.dataDir(copy)}`,
    `--cluster=${copy}`,
  )
  await using node = await startNode(operator, copy)
  const { client } = node

  const restored = await eventually(`the restored ${typedPartition} is readable`, () =>
    readRows(client),
  )
  // Timers may have added rows since.
  for (const [at, row] of rows.entries()) checkEqual(`restored row ${at + 1}`, restored[at], row)
  checkEqual(
    'the noise of the restored state',
    program.noiseOn(copy),
    program.noiseOn(nodes.names[0]!),
  )
  for (const [at, tenant] of tenants.all.entries()) {
    const found = await eventually(`the restored ${tenant.name} is readable`, () =>
      readTenant(client, tenant),
    )
    const expected = tenantRows[at]!
    // A timer that has not fired yet may add a row in either cluster.
    const isPending = [...tenant.timers.keys()].some((id) => !expected.some((row) => row.id === id))
    const compared = isPending ? found.slice(0, expected.length) : found
    checkEqual(`the restored ${tenant.name}`, compared, expected)
  }
  for (const partition of operator.live.keys()) {
    // Leases expire in both clusters, but not at the same moment.
    await eventually(`the restored ${partition} equals the running one`, async () => {
      const running = await nodes.ask(nodes.names, (each) => readKeys(each, partition))
      const found = await readKeys(client, partition)
      const differing = [...running, ...found].find((row) => running.has(row) !== found.has(row))
      expect(differing === undefined, `only one of them has ${differing?.slice(0, 80)}`)
    })
  }
}

/** Starts a restored node, whose cluster and machine have its name. Disposing of it kills it. */
export async function startNode(
  { nodes, journal }: WorldOperator,
  name: string,
): Promise<AsyncDisposable & { readonly client: Client }> {
  const { host } = nodes
  const [listen = '', endpoint = ''] = await host.freeAddresses(2)
  const flags = [
    `--cluster=${name}`,
    `--node-id=${name}`,
    `--data-dir=${nodes.dataDir(name)}`,
    `--listen=${listen}`,
    `--client-listen=${endpoint}`,
  ]
  const command = host.run(['start', ...host.startFlags, ...flags], {
    onOutput: (text) => journal.write(name, text),
  })
  const client = await eventually('the restored node answers', () =>
    host.connect({ endpoints: [endpoint] }),
  )
  return {
    client,
    async [Symbol.asyncDispose]() {
      await client.close()
      command.signal('SIGKILL')
    },
  }
}

export const readRows = async (client: Client): Promise<readonly Row[]> =>
  (await client.machine(typedPartition, tally)).queries.rows()

async function readKeys(client: Client, partition: string): Promise<Set<string>> {
  const rows = new Set<string>()
  for await (const { key, value, version } of client.keyValue(partition).scan()) {
    rows.add(`${key} ${version} ${Buffer.from(value).toString('latin1')}`)
  }
  return rows
}
