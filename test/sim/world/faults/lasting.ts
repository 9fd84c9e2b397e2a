/** Faults that leave a process running, and last until the liveness phase ends them. */
import { setTimeout as sleep } from 'node:timers/promises'

import { integerBetween, SeededRandom } from '../../../../src/base/random.js'
import type { Random } from '../../../../src/base/random.js'
import { anyOf } from '../../../campaign/plan.js'
import type { Errno } from '../runtime/errnos.js'
import type { Machine } from '../runtime/machine.js'
import { drawDisks, failCalls, takeSpace } from './disks.js'
import { kill, linksBetween } from './storm.js'
import type { Link } from './storm.js'

export interface Victim {
  readonly machine: Machine
  readonly others: readonly Machine[]
  readonly clientPort: number
  readonly backupDir: string
  readonly random: Random
  readonly drawErrno: () => Errno
}

/** Ends a fault. */
export type Heal = () => void

/** The machines whose fault comes and goes. */
export const flapping = new WeakSet<Machine>()

export const lastingFaults = {
  'no space': ({ machine, random }) => takeSpace(machine, random),
  'failing disk': ({ machine, random, drawErrno }) => failDisks(machine, random, drawErrno()),
  'flapping disk': ({ machine, random, drawErrno }) =>
    flap(machine, random, (own) => failDisks(machine, own, drawErrno())),
  'hung disk': ({ machine, random }) => {
    const ends = drawDisks(machine, random).map((disk) => disk.hang())
    return () => {
      for (const end of ends) end()
    }
  },
  'no descriptors': ({ machine }) => {
    machine.hasDescriptors = false
    return () => (machine.hasDescriptors = true)
  },
  'no descriptors or sockets': ({ machine }) => {
    machine.hasDescriptors = machine.hasSockets = false
    return () => (machine.hasDescriptors = machine.hasSockets = true)
  },
  'slow disk': ({ machine, random }) => {
    machine.disk.extraSyncMs = anyOf(random, [1_000, 4_000])
    return () => (machine.disk.extraSyncMs = 0)
  },
  'hung backup': ({ machine, backupDir }) => {
    const waiting: (() => void)[] = []
    machine.hungDirectory = { prefix: backupDir, waiting }
    return () => {
      machine.hungDirectory = null
      for (const resume of waiting) resume()
    }
  },
  'unreachable client port': ({ machine, clientPort }) => {
    const { network } = machine.world
    network.filteredPorts.add(clientPort)
    network.resetConnections(machine)
    return () => network.filteredPorts.delete(clientPort)
  },
  paused: ({ machine }) => pause(machine),
  'pausing again and again': ({ machine, random }) => flap(machine, random, () => pause(machine)),
  'crashing again and again': ({ machine, random }) =>
    flap(machine, random, () => {
      kill(machine)
      return () => undefined
    }),
  'cut off': ({ machine, others }) => cut(linksBetween(machine, others)),
  'flapping links': ({ machine, others, random }) =>
    flap(machine, random, () => cut(linksBetween(machine, others))),
  'cannot send': ({ machine, others }) => cut(others.map((other) => [machine, other])),
  'cannot receive': ({ machine, others }) => cut(others.map((other) => [other, machine])),
  'one broken link': ({ machine, others, random }) =>
    cut(linksBetween(machine, others.length > 0 ? [anyOf(random, others)] : [])),
} satisfies Record<string, (victim: Victim) => Heal>

export type LastingFault = keyof typeof lastingFaults

function failDisks(machine: Machine, random: Random, errno: Errno): Heal {
  const calls = anyOf(random, ['syncs', 'syncs', 'changes', 'everything'] as const)
  return failCalls(drawDisks(machine, random), calls, errno)
}

function pause({ processes }: Machine): Heal {
  const paused = [...processes]
  for (const process of paused) process.pause()
  return () => {
    for (const process of paused) process.resume()
  }
}

function cut(links: readonly Link[]): Heal {
  const repairs = links.map(([from, to]) => from.world.network.cut(from, to))
  return () => {
    for (const repair of repairs) repair()
  }
}

/** Begins and ends a fault in turn. It has its own generator, so that the step's choices do not depend on how long it lasts. */
function flap(machine: Machine, seeds: Random, begin: (random: Random) => Heal): Heal {
  flapping.add(machine)
  const random = new SeededRandom(seeds.nextUint32())
  const periodMs = anyOf(random, [300, 1_500, 5_000])
  const ended = new AbortController()
  const wait = (): Promise<void> =>
    sleep(integerBetween(random, periodMs / 10, periodMs), undefined, { signal: ended.signal })
  let heal: Heal | null = null
  const healOnce = (): void => {
    heal?.()
    heal = null
  }
  const run = async (): Promise<void> => {
    for (;;) {
      heal = begin(random)
      await wait()
      healOnce()
      await wait()
    }
  }
  run().catch((error: unknown) => {
    if (!ended.signal.aborted) throw error
  })
  return () => {
    flapping.delete(machine)
    ended.abort()
    healOnce()
  }
}
