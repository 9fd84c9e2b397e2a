/** Every node runs an application with `standby`, through a storm and through faults that aim at the active one. */
import { setTimeout as sleep } from 'node:timers/promises'

import { integerBetween } from '../../../../src/base/random.js'
import { Announcements } from '../../../../src/node/standby/announcements.js'
import { anyOf } from '../../../campaign/plan.js'
import { NotApplicable } from '../../../campaign/step-context.js'
import type { FaultContext } from '../fault-context.js'
import type { Machine } from '../runtime/machine.js'
import { currentWorld } from '../runtime/world.js'
import { Applications } from '../workload/applications.js'
import { typedPartition } from '../workload/tally.js'
import {
  inject,
  kill,
  linksBetween,
  stormFaults,
  toggleFormat,
  untilSwitched,
  wantsPages,
  whileCut,
} from './storm.js'

/** The announcements of these machines are lost, so their applications are deposed while they write. */
const muted = new WeakSet<Machine>()
// eslint-disable-next-line @typescript-eslint/unbound-method -- It is called with its object.
const { send } = Announcements.prototype
Announcements.prototype.send = function (announcement) {
  if (!muted.has(currentWorld()!.current.machine)) send.call(this, announcement)
}

const faultCountOf = ({ variant }: FaultContext): number => (variant === 'brief' ? 4 : 12)

/** Without the feature `standby`, the applications run only during this step. */
export async function failOver(step: FaultContext): Promise<void> {
  const { random, operator } = step
  if (operator.program.storage !== 'database') throw new NotApplicable('there is no database')
  await operator.resumeDrained()
  if (!wantsPages(step)) {
    await step.nodes.restart(toggleFormat(step, step.node))
    await untilSwitched(step)
  }
  const applications =
    step.applications ??
    new Applications(step, {
      partition: typedPartition,
      failoverMs: anyOf(random, [1_000, 2_000]),
      staleMs: anyOf(random, [0, 300, 1_000, 2_500]),
      timeoutMs: 4_000,
    })
  applications.isBusy = true
  applications.start()
  const storm = async (): Promise<void> => {
    for (let count = 0; count < faultCountOf(step) / 2; count++) {
      await sleep(integerBetween(random, 0, 10 * step.settings.electionMs))
      await inject(step, anyOf(random, Object.keys(stormFaults) as (keyof typeof stormFaults)[]))
    }
  }
  await Promise.all([storm(), disturbActive(step, applications)])
  await operator.convergeUnaided()
  await applications.checkHistory()
  applications.isBusy = false
  if (step.applications === null) await applications.stop()
  await operator.convergeUnaided()
}

async function disturbActive(step: FaultContext, applications: Applications): Promise<void> {
  const { random, nodes } = step
  const { failoverMs } = applications.settings
  const hold = (): Promise<void> => sleep(integerBetween(random, failoverMs / 2, 2 * failoverMs))
  for (let count = 0; count < faultCountOf(step); count++) {
    await sleep(integerBetween(random, failoverMs / 2, 2 * failoverMs))
    const name = applications.activeNodes().at(-1) ?? anyOf(random, nodes.names)
    const machine = nodes.machine(name)
    const others = nodes.names.filter((each) => each !== name).map((each) => nodes.machine(each))
    const faults = {
      mute: async () => {
        muted.add(machine)
        await sleep(2 * failoverMs)
        muted.delete(machine)
      },
      kill: () => kill(machine),
      pause: () => stormFaults.stall({ step, machine, others, hold, partition: typedPartition }),
      isolation: () => whileCut(linksBetween(machine, others), hold),
      stop: () => applications.end(name, anyOf(random, ['stopped', 'crashed'] as const)),
      handover: () => applications.handOver(anyOf(random, others).name),
    }
    const kinds = Object.keys(faults) as (keyof typeof faults)[]
    const kind = anyOf(random, [...kinds, 'mute', 'mute', 'isolation'] as const)
    step.note(`${kind} of the application: ${name}`)
    await faults[kind]()
  }
}
