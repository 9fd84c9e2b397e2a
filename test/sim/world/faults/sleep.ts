/** Tenants fall asleep and are woken at random, among faults, timers, key rotations, backups, deployments, upgrades and rebalances. */
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'

import { integerBetween } from '../../../../src/base/random.js'
import type { Client } from '../../../../src/client.js'
import type { SleepNote } from '../../../../src/node/replicas/sleep-note.js'
import { anyOf } from '../../../campaign/plan.js'
import { eventually, expect } from '../../../campaign/violation.js'
import type { FaultContext } from '../fault-context.js'
import { check } from '../workload/checks.js'
import { inject, untilStarted } from './liveness.js'
import { tenantOperations } from './tenant-operations.js'

const faults: Readonly<Record<string, (step: FaultContext, client: Client) => Promise<unknown>>> = {
  fault: duringFault,
  'another fault': duringFault,
  'power cut': async (step) => {
    for (const name of step.nodes.names) step.nodes.machine(name).powerOff()
    await sleep(500)
    await untilStarted(step, step.nodes.names)
  },
}

/** Each round has calls, and one fault or operation during or after them. The variant `brief` leaves the operations to other steps. */
export async function sleepAndWake(step: FaultContext): Promise<void> {
  const { operator, random, note } = step
  const { tenants } = operator
  const isBrief = step.variant === 'brief'
  using _manager = step.nodes.manageServices()
  await operator.resumeDrained()
  await tenants.create(operator, random)
  await using client = await operator.traffic.connect()
  for (let round = 0; round < (isBrief ? 2 : 7); round++) {
    const event = anyOf(random, Object.keys({ ...faults, ...(!isBrief && tenantOperations) }))
    const calls = callSome(step, client)
    const act = async (): Promise<void> => {
      await (anyOf(random, [true, false]) ? calls : sleep(integerBetween(random, 0, 6_000)))
      note(`tenants: ${event}`)
      await (faults[event]?.(step, client) ?? tenantOperations[event]!(step))
    }
    await Promise.all([calls, act()])
  }
  note('tenants: no more calls')
  await checkTimers(step, client)
}

/** Without a call, every timer fires when it is due, and all replicas close. */
async function checkTimers(step: FaultContext, client: Client): Promise<void> {
  const { tenants, costs } = step.operator
  await sleep(Math.max(0, tenants.lastDueMs - Date.now()))
  const sleepers = tenants.all.filter(({ name }) => costs.mustClose(name))
  await eventually('all tenants sleep', () => {
    for (const { name } of sleepers) assertAsleep(step, name)
  })
  const sleptMs = Date.now()
  for (const tenant of sleepers) {
    const rows = await tenants.verify(client, tenant, true)
    // After a clock was ahead, the time of a partition may be in the future.
    const late = rows.find(({ atMs }) => atMs > sleptMs && atMs <= Date.now())
    check(late === undefined, `the timer ${late?.id} of ${tenant.name} has waited for a call`)
  }
}

async function callSome({ operator, random }: FaultContext, client: Client): Promise<void> {
  await operator.tenants.callSome(client, random)
  await sleep(integerBetween(random, 0, 6_000))
}

async function duringFault(step: FaultContext, client: Client): Promise<void> {
  const heal = inject(step, anyOf(step.random, step.nodes.names))
  await callSome(step, client)
  heal()
  await untilStarted(step, step.nodes.names)
}

/** Every member has everything, and no timer is left, unless a wrong clock has set it for later. */
function assertAsleep({ nodes, hadWrongClock }: FaultContext, partition: string): void {
  const noteOn = (node: string): SleepNote[] => {
    try {
      const file = `${nodes.dataDir(node)}/${partition}/asleep.json`
      return [JSON.parse(readFileSync(file, 'utf8')) as SleepNote]
    } catch {
      return []
    }
  }
  const notes = nodes.names.flatMap(noteOn)
  const [first] = notes
  expect(notes.length === first?.members.length, `${partition} sleeps on ${notes.length} nodes`)
  const indexes = notes.map(({ anchor }) => anchor.index)
  expect(new Set(indexes).size === 1, `${partition} sleeps at the entries ${indexes.join()}`)
  const isPending = hadWrongClock && first.timerMs !== null && first.timerMs > Date.now()
  expect(first.timerMs === null || isPending, `${partition} has a timer that is overdue`)
}
