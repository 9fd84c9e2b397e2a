/** The last check of a seed: a cluster that is restored from the backup holds what the running one does. */
import { setTimeout as sleep } from 'node:timers/promises'

import type { Client } from '../../../src/client.js'
import { backUpCluster } from '../../campaign/operations/backups.js'
import { succeed } from '../../campaign/operations/commands.js'
import { eventually, expect } from '../../campaign/violation.js'
import type { WorldOperator } from './operator.js'
import { checkEqual } from './workload/checks.js'
import { tally, typedPartition } from './workload/tally.js'
import type { Row } from './workload/tally.js'

const copy = 'restored'
/** For the writes that the clients have left under way. */
const settleMs = 2_000

/** @throws Violation */
export async function compareWithBackup(operator: WorldOperator): Promise<void> {
  const { nodes, program } = operator
  await operator.stopClients()
  await sleep(settleMs)
  const rows = await eventually(`${typedPartition} is readable`, () =>
    nodes.ask(nodes.names, readRows),
  )
  await backUpCluster(operator)
  await using client = await startCopy(operator)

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

async function startCopy({ nodes, journal }: WorldOperator): Promise<Client> {
  const { host, backupDir } = nodes
  const dataDir = nodes.dataDir(copy)
  await succeed(nodes, 'backup', 'verify', backupDir)
  await succeed(nodes, 'backup', 'restore', backupDir, `--to=${dataDir}`, `--cluster=${copy}`)
  const [listen = '', endpoint = ''] = await host.freeAddresses(2)
  const flags = [
    `--cluster=${copy}`,
    `--node-id=${copy}`,
    `--data-dir=${dataDir}`,
    `--listen=${listen}`,
    `--client-listen=${endpoint}`,
  ]
  host.run(['start', ...host.startFlags, ...flags], {
    onOutput: (text) => journal.write(copy, text),
  })
  return eventually('the restored node answers', () => host.connect({ endpoints: [endpoint] }))
}

const readRows = async (client: Client): Promise<readonly Row[]> =>
  (await client.machine(typedPartition, tally)).queries.rows()

async function readKeys(client: Client, partition: string): Promise<Set<string>> {
  const rows = new Set<string>()
  for await (const { key, value, version } of client.keyValue(partition).scan()) {
    rows.add(`${key} ${version} ${Buffer.from(value).toString('latin1')}`)
  }
  return rows
}
