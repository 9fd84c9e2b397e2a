/** Faults that run beside an operation. */
import { setTimeout as sleep } from 'node:timers/promises'

import { integerBetween } from '../../../../src/base/random.js'
import { anyOf } from '../../../campaign/plan.js'
import type { FaultContext } from '../fault-context.js'

export type Scene = Pick<FaultContext, 'operator' | 'note' | 'random'>

export const interruptions = [
  'kill at a file operation',
  'power failure at a file operation',
] as const
export const troubleKinds = ['one-way cut', 'isolation', 'clock jump', ...interruptions] as const

export interface Trouble {
  readonly kind: (typeof troubleKinds)[number]
  /** The node of the operation, the next node to be added, or any node. */
  readonly victim: 'subject' | 'newcomer' | 'any'
  /** Of an interruption: which file operation it hits. Appends to logs are not counted; the crash images cover those. */
  readonly nth: number
}

/** Runs an operation while a fault hits one machine. */
export async function troubled(
  scene: Scene,
  trouble: Trouble | null,
  subject: string,
  operation: () => Promise<void>,
): Promise<void> {
  if (trouble === null) return operation()
  const { operator, note, random } = scene
  const { names, nextName } = operator.nodes
  const any = anyOf(random, names.length > 0 ? names : ['n2', 'n3'])
  const victim = { subject, newcomer: nextName, any }[trouble.victim]
  const machine = operator.nodes.machine(victim)
  const begin = (): void => note(`${trouble.kind}: ${victim}`)
  if (interruptions.some((kind) => kind === trouble.kind)) {
    const interrupt = (): void => {
      begin()
      if (trouble.kind === 'kill at a file operation') machine.world.current.end({ kind: 'killed' })
      else machine.powerOff()
    }
    machine.disk.interruptAfter(trouble.nth, interrupt, (file) => !file.endsWith('.log'))
    await operation()
    // Nodes do much of their work after the operator's last command.
    await operator.converge()
    machine.disk.cancelInterruption()
    return
  }
  begin()
  const end = trouble.kind === 'clock jump' ? jumpClock(scene, victim) : cut(scene, victim, trouble)
  // The operation may have to wait for the fault to end.
  await Promise.all([operation(), sleep(integerBetween(random, 1_000, 7_000)).then(end)])
}

/** @returns what ends the fault. */
function jumpClock({ operator, random }: Scene, victim: string): () => void {
  const machine = operator.nodes.machine(victim)
  machine.clockOffsetMs = anyOf(random, [-1, 1]) * anyOf(random, [3_000, 60_000, 3_600_000])
  return () => (machine.clockOffsetMs = 0)
}

/** Cuts a node off from one other node or from all. Clients still reach it. @returns what ends the fault. */
function cut(
  { operator: { nodes }, random }: Scene,
  victim: string,
  { kind }: Trouble,
): () => void {
  const machine = nodes.machine(victim)
  const { network } = machine.world
  const directions = kind === 'isolation' ? ['in', 'out'] : [anyOf(random, ['in', 'out'])]
  const all = new Set(
    nodes.names.length > 0 ? [...nodes.names, nodes.nextName] : ['n1', 'n2', 'n3'],
  )
  const others = [...all].filter((name) => name !== victim)
  for (const other of anyOf(random, [others, others, [anyOf(random, others)]])) {
    if (directions.includes('in')) network.cut(nodes.machine(other), machine)
    if (directions.includes('out')) network.cut(machine, nodes.machine(other))
  }
  return () => network.heal()
}
