/** Opens the state machine of a partition, at the state from which its replica applies the log. */
import path from 'node:path'

import { callTableOf } from '../../apply/call-table.js'
import type { MachineFactory, StateMachine } from '../../apply/state-machine.js'
import { ClustorError } from '../../base/errors.js'
import type { LogIndex } from '../../base/ids.js'
import { TypedMachine } from '../../machine/runtime/typed-machine.js'
import { machineContext } from '../../machine/storage/file-host.js'
import type { RestoredSnapshot } from '../../replica/replica-start.js'
import { machineDirectory } from '../common/data-directory.js'
import { wrongMachine } from '../members/restored-cluster.js'
import type { PartitionStorage } from '../replicas/partition-storage.js'
import { replayLog, restoreNewest } from '../replicas/restore-state.js'
import { assertNotRetired } from '../replicas/retired-machines.js'
import { isStateDamage } from '../replicas/state-rebuild.js'
import type { StateRebuild } from '../replicas/state-rebuild.js'
import { closeMachine, trackClose } from './close-machine.js'
import type { ReplicaHost } from './create-replica.js'

interface MachineStart {
  readonly name: string
  readonly stateMachine: MachineFactory
  readonly storage: PartitionStorage
  readonly rebuild: StateRebuild
  readonly signal: AbortSignal
}

interface OpenMachine {
  readonly machine: StateMachine
  readonly restored: RestoredSnapshot | undefined
}

/** A sole voter's damaged state is rebuilt first, if that is possible. Otherwise its intact parts go on serving. */
export async function openMachine(host: ReplicaHost, start: MachineStart): Promise<OpenMachine> {
  const { name, storage, rebuild } = start
  const open = (): Promise<OpenMachine> => openAsItIs(host, start)
  const rebuilt = async (damage: string): Promise<OpenMachine> => {
    await rebuild.run(damage, storage, (index) => replayInto(host, start, index))
    return open()
  }
  const isPossible = (): Promise<boolean> => rebuild.isPossible(storage)
  const known = rebuild.takeKnownDamage()
  if (known !== null && (await isPossible())) return rebuilt(known)
  let opened: OpenMachine
  try {
    opened = await open()
  } catch (error) {
    if (isStateDamage(error) && (await isPossible())) return rebuilt(error.message)
    throw error
  }
  const damage = damageOf(opened.machine)
  if (damage === null || !(await isPossible())) return opened
  await closeMachine(name, opened.machine, host.ports)
  return rebuilt(damage)
}

/** Makes the files of a machine that has none. @throws unless they hold the same state as after the first run of the log. */
async function replayInto(host: ReplicaHost, start: MachineStart, index: LogIndex): Promise<void> {
  const { machine, restored } = await openAsItIs(host, start)
  try {
    await replayLog(machine, start.storage.log, { from: restored, index })
    const doubt = machine instanceof TypedMachine ? machine.checks.doubtAboutReplay : null
    const problem = damageOf(machine) ?? doubt
    if (problem !== null) throw new Error(problem)
  } finally {
    await closeMachine(start.name, machine, host.ports)
  }
}

const damageOf = (machine: StateMachine): string | null =>
  machine instanceof TypedMachine ? machine.state.inspect() : null

/** Closes the machine if it fails. */
async function openAsItIs(
  host: ReplicaHost,
  { name, stateMachine, storage, signal }: MachineStart,
): Promise<OpenMachine> {
  const { ports } = host
  const directory = await machineDirectory(path.join(ports.config.dataDir, name))
  await host.databases.prepare(host.keys())
  const context = machineContext(name, { directory, host: host.databases.hostFor(name) })
  const machine = await stateMachine(context)
  try {
    assertNotRetired(machine, name)
    trackClose(machine)
    const calls = callTableOf(machine)
    calls.partition = name
    calls.onSlowCall = (call) =>
      ports.recentEvents.add({ kind: 'slow-call', partition: name, ...call })
    // An outdated page would give wrong answers, and spread through the writes that are computed from it.
    if (machine instanceof TypedMachine) await machine.state.file?.verifySeals(signal)
    const restored = await restoreNewest(machine, storage).catch((error: unknown) => {
      const isPassing =
        error instanceof ClustorError && (error.retryable || error.code === 'ERR_DISK_FULL')
      throw !isPassing && ports.members.hasGuessedMachine(name) ? wrongMachine(name, error) : error
    })
    return { machine, restored }
  } catch (error) {
    await closeMachine(name, machine, ports)
    throw error
  }
}
