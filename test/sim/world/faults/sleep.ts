/** Tenants fall asleep and are woken at random, among faults, timers, key rotations, backups, deployments, upgrades and rebalances. */
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'

import { integerBetween } from '../../../../src/base/random.js'
import type { Client } from '../../../../src/client.js'
import type { SleepNote } from '../../../../src/node/replicas/sleep-note.js'
import { anyOf } from '../../../campaign/plan.js'
import { eventually, expect } from '../../../campaign/violation.js'
import type { FaultContext } from '../fault-context.js'
import { check, ignoreOutage } from '../workload/checks.js'
import { tenantAfter, tenantMachine } from '../workload/tenant.js'
import type { TenantRow } from '../workload/tenant.js'
import { inject, manageServices, untilStarted } from './liveness.js'
import { tenantOperations } from './tenant-operations.js'

interface Tenant {
  readonly name: string
  readonly isDatabase: boolean
  /** The ids of the writes and the timers that were acknowledged. */
  readonly acknowledged: Set<number>
}

interface Run {
  readonly step: FaultContext
  readonly client: Client
  readonly tenants: readonly Tenant[]
  lastId: number
  lastDueMs: number
}

const roundCount = 7
const patiently = { timeoutMs: 20_000 }
const definition = tenantAfter(0)

const faults: Readonly<Record<string, (run: Run) => Promise<unknown>>> = {
  fault: duringFault,
  'another fault': duringFault,
  'power cut': async ({ step }) => {
    for (const name of step.nodes.names) step.nodes.machine(name).powerOff()
    await sleep(500)
    await untilStarted(step, step.nodes.names)
  },
}

/** Each round has calls, and one fault or operation during or after them. */
export async function sleepAndWake(step: FaultContext): Promise<void> {
  const { operator, random, note } = step
  using _manager = manageServices(step)
  const tenants = await createTenants(step)
  await using client = await operator.traffic.connect()
  const run: Run = { step, client, tenants, lastId: 0, lastDueMs: 0 }
  for (let round = 0; round < roundCount; round++) {
    const event = anyOf(random, Object.keys({ ...faults, ...tenantOperations }))
    const calls = callSome(run)
    const act = async (): Promise<void> => {
      await (anyOf(random, [true, false]) ? calls : sleep(integerBetween(random, 0, 6_000)))
      note(`tenants: ${event}`)
      await (faults[event]?.(run) ?? tenantOperations[event]!(step))
    }
    await Promise.all([calls, act()])
  }
  note('tenants: no more calls')
  await sleep(Math.max(0, run.lastDueMs - Date.now()))
  await eventually('all tenants sleep', () => assertAllAsleep(run))
  const sleptMs = Date.now()
  for (const tenant of tenants) {
    const rows = await eventually(`${tenant.name} is readable`, () => read(run, tenant))
    const late = rows.find(({ atMs }) => atMs > sleptMs)
    check(late === undefined, `the timer ${late?.id} of ${tenant.name} has waited for a call`)
    const lost = [...tenant.acknowledged].find((id) => !rows.some((row) => row.id === id))
    check(lost === undefined, `${tenant.name} has lost the write or timer ${lost}`)
    check(new Set(rows.map(({ id }) => id)).size === rows.length, `${tenant.name} has a row twice`)
    operator.finalContents.set(tenant.name, {
      rows,
      read: (other) => read({ client: other }, tenant),
    })
  }
}

async function createTenants({ operator, nodes, random }: FaultContext): Promise<Tenant[]> {
  const tenants = [true, true, false].map((isDatabase, at) => ({
    name: `tenant${at}`,
    isDatabase,
    acknowledged: new Set<number>(),
  }))
  // Two placed partitions give a new node something to take.
  const onEveryNode = anyOf(random, [...tenants, null])?.name
  for (const { name: partition, isDatabase } of tenants) {
    const machine = isDatabase ? tenantMachine : 'key-value'
    const replicas = nodes.names.length < 3 || partition === onEveryNode ? 0 : 3
    await operator.administer(`create ${partition}`, (cluster, options) =>
      cluster.createPartition({ partition, machine, replicas, ...options }),
    )
    operator.otherPartitions.set(partition, replicas || 'all')
  }
  return tenants
}

/** The pauses let calls meet partitions that are awake, that are closing, and that sleep. */
async function callSome(run: Run): Promise<void> {
  const { random } = run.step
  const callAfterPause = async (tenant: Tenant): Promise<void> => {
    await sleep(integerBetween(random, 0, 6_000))
    await anyOf(random, [write, write, checkRead])(run, tenant).catch(ignoreOutage)
  }
  await Promise.all(
    run.tenants.filter(() => anyOf(random, [true, true, false])).map(callAfterPause),
  )
  await sleep(integerBetween(random, 0, 6_000))
}

async function duringFault(run: Run): Promise<void> {
  const { step } = run
  const heal = inject(step, anyOf(step.random, step.nodes.names))
  await callSome(run)
  heal()
  await untilStarted(step, step.nodes.names)
}

async function write(run: Run, tenant: Tenant): Promise<void> {
  const { client, step } = run
  const id = ++run.lastId
  if (!tenant.isDatabase) await client.keyValue(tenant.name).put(String(id), '', patiently)
  else {
    const { commands } = await client.machine(tenant.name, definition, patiently)
    const afterMs = anyOf(step.random, [0, integerBetween(step.random, 1, 20_000)])
    const written =
      afterMs === 0 ? commands.add(id, patiently) : commands.addLater({ id, afterMs }, patiently)
    await written.finally(() => (run.lastDueMs = Math.max(run.lastDueMs, Date.now() + afterMs)))
    // A read does not have to show a timer before the end.
    if (afterMs > 0) return void tenant.acknowledged.add(id)
  }
  tenant.acknowledged.add(id)
  const rows = await read(run, tenant)
  check(
    rows.some((row) => row.id === id),
    `${tenant.name} does not show the write ${id}`,
  )
}

async function checkRead(run: Run, tenant: Tenant): Promise<void> {
  await read(run, tenant)
}

async function read(
  { client }: Pick<Run, 'client'>,
  { name, isDatabase }: Tenant,
): Promise<readonly TenantRow[]> {
  if (isDatabase)
    return (await client.machine(name, definition, patiently)).queries.rows(undefined, patiently)
  const rows: TenantRow[] = []
  for await (const { key } of client.keyValue(name).scan()) rows.push({ id: Number(key), atMs: 0 })
  return rows
}

/** Every member has everything, and no timer is left, although nobody has called. */
function assertAllAsleep({ step: { nodes }, tenants }: Run): void {
  const noteOn = (node: string, partition: string): SleepNote[] => {
    try {
      return [
        JSON.parse(
          readFileSync(`${nodes.dataDir(node)}/${partition}/asleep.json`, 'utf8'),
        ) as SleepNote,
      ]
    } catch {
      return []
    }
  }
  for (const { name } of tenants) {
    const notes = nodes.names.flatMap((node) => noteOn(node, name))
    const [first] = notes
    expect(notes.length === first?.members.length, `${name} sleeps on ${notes.length} nodes`)
    const indexes = notes.map(({ anchor }) => anchor.index)
    expect(new Set(indexes).size === 1, `${name} sleeps at the entries ${indexes.join()}`)
    expect(first.timerMs === null, `${name} has a timer that is overdue`)
  }
}
