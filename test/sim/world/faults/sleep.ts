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

/** Without a call, every timer fires, and all replicas close. A timer that was set by a wrong clock may be due in an hour. */
async function checkTimers(step: FaultContext, client: Client): Promise<void> {
  const { tenants, costs } = step.operator
  if (step.hadWrongClock) return
  await sleep(Math.max(0, tenants.lastDueMs - Date.now()))
  const sleepers = tenants.all.filter(({ name }) => costs.mustClose(name))
  await eventually('all tenants sleep', () => {
    for (const { name } of sleepers) assertAsleep(step, name)
  })
  const sleptMs = Date.now()
  for (const tenant of sleepers) {
    const late = (await tenants.verify(client, tenant, true)).find(({ atMs }) => atMs > sleptMs)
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

/** Every member has everything, and no timer is left. */
function assertAsleep({ nodes }: FaultContext, partition: string): void {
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
  expect(first.timerMs === null, `${partition} has a timer that is overdue`)
}
