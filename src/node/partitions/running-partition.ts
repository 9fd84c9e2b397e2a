/** Starts and stops the state machine and the replica on an open log. */
import path from 'node:path'

import { reopenable } from '../../apply/state-machine.js'
import type { MachineFactory, StateMachine } from '../../apply/state-machine.js'
import type { ClustorError } from '../../base/errors.js'
import { KeyValueMachine } from '../../key-value/machine.js'
import { TypedMachine } from '../../machine/runtime/typed-machine.js'
import type { Replica } from '../../replica/replica.js'
import type { SnapshotStore } from '../../snapshot/snapshot-store.js'
import type { ReplicaLog } from '../../wal/replica-log.js'
import type { Retain } from '../common/option-groups.js'
import type { PeerRegister } from '../members/peer-register.js'
import { PartitionProof } from '../proofs/partition-proof.js'
import { foundersOf } from '../replicas/evidence.js'
import type { ReplacedLog } from '../replicas/replaced-file.js'
import type { OpenLog, ReplicaSpec } from '../replicas/evidence.js'
import { wantedVoterCount } from '../replicas/fence-peers.js'
import type { StateRebuild } from '../replicas/state-rebuild.js'
import { WriteBarrier } from '../replicas/write-barrier.js'
import { ReplicaService } from './client-service.js'
import { closeMachine } from './close-machine.js'
import { createReplica } from './create-replica.js'
import type { ReplicaHost } from './create-replica.js'
import { attachKeyValue } from './key-value-host.js'
import { openMachine } from './open-machine.js'

/** How to open a partition. */
export interface OpenPartitionOptions {
  readonly stateMachine: MachineFactory
  /** What stays of its log although snapshots cover it; by default what the options retainLogMs and retainLogBytes say. */
  readonly retain?: Retain
}

export interface RunningPartition {
  readonly created: number
  readonly isTenant: boolean
  readonly log: ReplicaLog
  readonly snapshots: SnapshotStore
  readonly machine: StateMachine
  readonly register: PeerRegister
  readonly replica: Replica
  readonly service: ReplicaService
  readonly proof: PartitionProof
  /** Null unless the replica was opened with a pending rollback. */
  readonly barrier: WriteBarrier | null
}

/** Only the built-in machines are known to lose nothing when they are closed and opened again. */
export function canSleep({ isTenant, machine }: RunningPartition): boolean {
  const isStore = machine instanceof KeyValueMachine && machine[reopenable]
  return isTenant && (isStore || (machine instanceof TypedMachine && machine.database !== null))
}

interface Start {
  readonly request: ReplicaSpec & OpenPartitionOptions
  readonly log: OpenLog
  readonly replaced: ReplacedLog | null
  readonly rebuild: StateRebuild
  readonly signal: AbortSignal
  readonly onStopped: (error: ClustorError) => void
}

/** Closes the log if it fails. */
export async function startPartition(
  host: ReplicaHost,
  { request, log: { register, ...storage }, replaced, rebuild, signal, onStopped }: Start,
): Promise<RunningPartition> {
  const { ports, stateBudget } = host
  const [{ name, created, isTenant }, { log }] = [request, storage]
  let machine: StateMachine | undefined
  try {
    const { stateMachine, retain } = request
    const opened = await openMachine(host, { name, stateMachine, storage, rebuild, signal })
    machine = opened.machine
    const barrier = await WriteBarrier.open(path.join(ports.config.dataDir, name), () =>
      wantedVoterCount(ports, name),
    )
    // A rotation passes over logs that are still being opened.
    const keys = host.keys()
    if (keys !== undefined && keys !== storage.keys) await log.rotateKeys(keys)
    signal.throwIfAborted()
    const stored = {
      log,
      snapshots: storage.snapshots,
      restored: opened.restored,
      abstainBefore: replaced?.votesFrom,
      termMin: replaced?.termMin,
    }
    const identity = { name, created, isTenant, founders: foundersOf(ports.members, request) }
    const parts = { stored, register, machine, barrier, retain, onStopped }
    stateBudget.add(machine)
    const replica = createReplica(identity, parts, host)
    attachKeyValue(machine, replica, ports, host)
    if (replaced !== null) register.noteRepair(() => !replica.status().abstains)
    const [service, proof] = [
      new ReplicaService(replica, ports.sqlServicesOf, ports.statusOf),
      new PartitionProof(replica, created, register),
    ]
    const { snapshots } = storage
    return {
      created,
      isTenant,
      log,
      snapshots,
      machine,
      register,
      replica,
      service,
      proof,
      barrier,
    }
  } catch (error) {
    if (machine !== undefined) {
      stateBudget.remove(machine)
      await closeMachine(name, machine, ports)
    }
    await log.close()
    throw error
  }
}

/** The register first: the log holds the lock of their directory. */
export async function stopPartition(
  { ports, stateBudget }: ReplicaHost,
  { register, replica, machine, barrier }: RunningPartition,
): Promise<void> {
  stateBudget.remove(machine)
  await register.close()
  await replica.close().finally(() => closeMachine(replica.name, machine, ports, replica.idle))
  await barrier?.close()
}
