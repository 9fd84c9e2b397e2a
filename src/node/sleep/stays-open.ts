/** What keeps one replica open, whether it leads or not. A replica that stays open keeps the others of its partition open too. */
import { reopenable } from '../../apply/state-machine.js'
import type { StateMachine } from '../../apply/state-machine.js'
import { databaseOf } from '../../database/runtime/database.js'
import { usageOf } from '../../key-value/host.js'
import { KeyValueMachine } from '../../key-value/machine.js'
import { TypedMachine } from '../../machine/runtime/typed-machine.js'
import type { PartitionStatus } from '../../replica/status/partition-status.js'
import type { RunningPartition } from '../partitions/running-partition.js'

export interface Surroundings {
  /** The active epoch of the node's data key. */
  readonly keyEpoch: number
  /** A timer that is due before this time of the wall clock is waited for. */
  readonly horizonMs: number
}

/** A wake verifies all of these bytes, and a key-value store loads them. */
const bytesMax = 128 * 1024 * 1024

/** Only the built-in machines are known to lose nothing when they are closed and opened again. */
export function canSleep({ created, machine }: RunningPartition): boolean {
  const isStore = machine instanceof KeyValueMachine && machine[reopenable]
  return created > 1 && (isStore || (machine instanceof TypedMachine && machine.database !== null))
}

export function staysOpen(
  running: RunningPartition,
  status: PartitionStatus,
  surroundings: Surroundings,
): boolean {
  const { machine } = running
  return (
    hasCallers(running, status) ||
    isUnsettled(running, status) ||
    status.log.diskBytes + stateBytesOf(machine) > bytesMax ||
    (machine instanceof TypedMachine ? hasWork(machine, surroundings) : hasClients(machine))
  )
}

function hasCallers({ replica, service }: RunningPartition, { pending }: PartitionStatus): boolean {
  const callCount = Object.values(pending).reduce((sum, count) => sum + count, 0)
  return callCount + replica.subscriptions.openCount > 0 || service.isOperating
}

function isUnsettled({ replica, barrier }: RunningPartition, status: PartitionStatus): boolean {
  const { role, abstains, troubles, configuration, anchor, appliedIndex, lastIndex } = status
  if (role === 'stopped' || abstains || troubles.length > 0) return true
  if (anchor.index !== lastIndex || appliedIndex !== lastIndex) return true
  if (configuration.outgoing.length > 0 || replica.isTransferring) return true
  return (barrier?.check(replica) ?? null) !== null || replica.snapshots.isWorking
}

function hasClients(machine: StateMachine): boolean {
  const { watchCount, leaseBytes } = (machine as KeyValueMachine)[usageOf]()
  return watchCount > 0 || leaseBytes > 0
}

function hasWork(machine: TypedMachine, { keyEpoch, horizonMs }: Surroundings): boolean {
  const [database, { checks, timers, state }] = [databaseOf(machine), machine]
  const { file } = state
  if (database?.isAtRest !== true || file === null || machine.readerCount > 0) return true
  if (checks.isDisputed || checks.hasOpenDispute || timers.nextDueMs < horizonMs) return true
  const hasOldKey = file.keyEpoch > 0 && file.keyEpoch < keyEpoch
  return hasOldKey || file.format !== file.wantedFormat || state.inspect() !== null
}

const stateBytesOf = (machine: StateMachine): number =>
  (machine instanceof TypedMachine ? machine.state.file?.bytes : machine.stateBytes) ?? 0
