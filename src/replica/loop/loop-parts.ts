import type { Applier } from '../../apply/applier.js'
import { durableIndexOf } from '../../apply/machine-output.js'
import { pinState } from '../../apply/pinned-state.js'
import type { StateMachine } from '../../apply/state-machine.js'
import type { ClustorError } from '../../base/errors.js'
import { asIndex } from '../../base/ids.js'
import type { LogIndex, ReplicaId, Term } from '../../base/ids.js'
import type { Random } from '../../base/random.js'
import type { TenantLimits } from '../../flow/tenants.js'
import type { RecoveredState } from '../../raft/core-options.js'
import { Core } from '../../raft/core.js'
import type { Message } from '../../raft/messages.js'
import type { Acknowledgement } from '../../raft/ready.js'
import type { SnapshotDescription } from '../../raft/snapshot-description.js'
import type { NodePulse } from '../../transport/peer/transport.js'
import type { PeerMessage } from '../../transport/wire/message-codec.js'
import type { ReplicaLog } from '../../wal/replica-log.js'
import type { PumpPorts } from './apply-pump.js'
import type { ClientAccess } from './leader-replacement.js'
import type { SenderPorts } from './message-sender.js'
import type { ReplicaObserver } from '../proposals/proposal-times.js'
import type { ExecutorPorts } from './ready-executor.js'
import { recoveredState } from '../replica-start.js'
import type { RestoredSnapshot } from '../replica-start.js'
import { coreOptions } from '../settings.js'
import type { ReplicaSettings } from '../settings.js'
import type { SnapshotTransfers } from '../snapshots/snapshot-transfers.js'
import type { WriteTimes } from '../snapshots/write-times.js'
import type { TickDriver } from '../ticks.js'
import type { TransferRequest } from './transfers.js'

/** What a loop is made of. */
export interface LoopParts {
  readonly id: ReplicaId
  /** Of the configuration before the first entry of the log, as are the learners. */
  readonly voters: readonly ReplicaId[]
  readonly learners?: readonly ReplicaId[]
  readonly log: ReplicaLog
  /** See ReplicaOptions. */
  readonly abstainBefore?: LogIndex | undefined
  readonly termMin?: number | undefined
  /** See ReplicaOptions. */
  readonly hasUnsavedPeers?: () => boolean
  readonly clientAccess?: ClientAccess
  readonly applier: Applier
  /** The snapshot at which the applier begins; null for a log that is replayed from its first entry. */
  readonly restored: RestoredSnapshot | null
  readonly machine: StateMachine
  readonly random: Random
  readonly ticks: TickDriver
  readonly settings: ReplicaSettings
  /** What tenants may write. */
  readonly tenants?: ReadonlyMap<string, TenantLimits>
  readonly observer: ReplicaObserver
  readonly writeTimes?: WriteTimes | undefined
  /** Never blocks; may drop the message and report the replica unreachable. */
  send(message: PeerMessage): void
  /** Undefined where nodes cannot be pinged. */
  pulse(): NodePulse | undefined
  /** The applied index, the role or the leader moved, or the loop stopped. */
  changed(): void
  /** Hear of offers of snapshots, to this replica and from it, and of one that was received and is of no use; undefined without
   *  a place for snapshots. */
  transfers():
    Pick<SnapshotTransfers, 'offered' | 'passedOver' | 'offering' | 'diskError'> | undefined
  /** Gives the state machine the snapshot behind which the log begins from now on.
   *  @returns the replicas that had left the partition. */
  install(snapshot: SnapshotDescription): Promise<readonly ReplicaId[]>
  /** The loop stopped for good. */
  stopped(error: ClustorError): void
  notLeader(leader: ReplicaId, term: Term): ClustorError
}

/** What the parts of a loop tell it, all in one object. */
export interface LoopPorts extends ExecutorPorts, SenderPorts, PumpPorts {}

/** What a loop reacts to. */
export type Input =
  | { readonly kind: 'message'; readonly incoming: PeerMessage }
  | { readonly kind: 'self'; readonly message: Message }
  | { readonly kind: 'snapshot-failed'; readonly replica: ReplicaId }
  | { readonly kind: 'durable'; readonly acknowledgement: Acknowledgement }
  | { readonly kind: 'expect-stall'; readonly durationMs: number }
  | { readonly kind: 'unreachable'; readonly replica: ReplicaId }
  | { readonly kind: 'leader-silent'; readonly ticks: number }
  | { readonly kind: 'tick' }
  | { readonly kind: 'campaign' }
  | { readonly kind: 'transfer'; readonly request: TransferRequest }
  | { readonly kind: 'forget-leader' }

/** The configuration in force is found as the state is: in the snapshot, and by replay of what follows it. */
export function createCore(parts: LoopParts): Core {
  const { id, voters, learners = [], log, random, settings, restored, machine } = parts
  const recovered = withAppliedCommitted(recoveredState(log.recovered, restored), machine)
  // What a machine has in files of its own cannot be taken back: it gets nothing that a crash could still take from the log.
  const applyBeforeDurable = machine.durableIndex === undefined
  const { abstainBefore = asIndex(0), termMin = 0 } = parts
  const rules = { applyBeforeDurable, abstainBefore, termMin, ...coreOptions(settings) }
  return new Core({ id, voters, learners, random, recovered, ...rules })
}

/** The log's commit index lags behind what a database has applied, and the database cannot be copied until the replay has caught up.
 *  A leader whose only follower needs that copy would never commit again. Only clustor's own machines are trusted for this. */
function withAppliedCommitted(recovered: RecoveredState, machine: StateMachine): RecoveredState {
  const { hardState, entries } = recovered
  if (!(pinState in machine)) return recovered
  const commitIndex = durableIndexOf(machine)
  if (commitIndex <= hardState.commitIndex || commitIndex > entries.lastIndex) return recovered
  return { ...recovered, hardState: { ...hardState, commitIndex } }
}
