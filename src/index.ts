/** `clustor`: a replicated state machine on a durable log. */
export { ClustorError, errorCodes, type ErrorCode, type Outcome } from './base/errors.js'
export type { LogIndex, ReplicaId, Term } from './base/ids.js'
export type { SessionStamp } from './apply/command.js'
export { borrowsPayloads, reopenable, syncState } from './apply/state-machine.js'
export type { HeldLock, WithLockOptions } from './client/cluster-lock.js'
export { KeyValueMachine } from './key-value/machine.js'
export type {
  CommittedBatch,
  CommittedEntry,
  DatabaseFileStatus,
  DatabaseLogStatus,
  ApplicationEnding,
  ApplicationStatus,
  MachineContext,
  MachineFactory,
  SnapshotMoment,
  StateDigest,
  StateMachine,
  StateRoom,
} from './apply/state-machine.js'
export type {
  AdministrationOptions,
  ClusterAdministration,
  MemberRow,
  NodeBalance,
  NodeRow,
  PartitionRow,
  RebalanceReport,
  RebalanceStep,
  UpgradeReport,
} from './control-plane/administration.js'
export { forceNodeRecovery } from './node/recovery/force-node.js'
export { forceRecovery, type ForcedRecovery } from './node/recovery/force-recovery.js'
export {
  inspectMember,
  replaceFromBackup,
  type ReplacedPartition,
  type ReplaceOptions,
  type StoppedMember,
} from './node/recovery/replace-from-backup.js'
export {
  rejoinFromBackup,
  restoreBackup,
  type RestoreOptions,
  type RestoredPartition,
} from './node/recovery/restore-backup.js'
export { listBackup, verifyBackup, type BackupContents } from './snapshot/backup/inspect-backup.js'
export type { ChannelListener, NodeChannel } from './transport/peer/datagrams.js'
export { defineMachine } from './machine/definition.js'
export type {
  Commands,
  DeepReadonly,
  MachineDefinition,
  MachineOptions,
  MemoryMachineOptions,
  Queries,
  SqliteMachineOptions,
} from './machine/definition.js'
export { plainCopy } from './machine/memory/plain-copy.js'
export { memory, type MemoryStorage } from './machine/storage/storage.js'
export type { CommandContext, ScheduleOptions } from './machine/state/command-context.js'
export type { EventsOptions, LiveOptions, MachineEvent } from './machine/feeds.js'
export type { CommandOptions, MachineHandle, MachineQueryOptions } from './machine/handle.js'
export type { LeaderJob, Leadership, Replicated } from './machine/leader-job.js'
export type { ReplicateOptions } from './node/machines/typed-partitions.js'
export { Node } from './node/node.js'
export { readRevocations } from './node/revocations.js'
export { runNode } from './node/run-node.js'
export type { NodeProgram, NodeRun, RunNodeOptions, StopMode } from './node/run-node.js'
export type { MemberAddresses, NodeOptions, ThreadNodeOptions } from './node/node-options.js'
export type { ThreadNode } from './node/thread/thread-node.js'
export type { ThreadPartition } from './node/thread/thread-partition.js'
export type { DamagedFiles, LogRepair, NodeRepairs } from './node/replicas/repairs.js'
export { putBack } from './node/recovery/put-back.js'
export { setAside } from './node/replicas/copies.js'
export type { NodeStatus } from './replica/status/node-status.js'
export {
  inspectSurvivor,
  missingPartitions,
  mostAdvancedFirst,
  onlyCopies,
  type Survivor,
} from './node/replicas/survivor.js'
export type {
  MembershipChange,
  MembershipConfiguration,
  MembershipTransition,
  ReplicaChange,
} from './raft/membership.js'
export type { PartitionHistory } from './base/history.js'
export type { Payload } from './base/values.js'
export type { ForwardedResult, ForwardOptions, HistoryOptions } from './replica/replica-api.js'
export type { ProposeResult } from './replica/proposals/proposals.js'
export type {
  PartitionStatus,
  PeerProgress,
  ReplacedLeader,
  ReplacementCause,
} from './replica/status/partition-status.js'
export type { LocalRead, ReadOptions } from './replica/reads/read-gate.js'
export { Partition } from './node/partitions/partition-class.js'
export type { ProposeOptions, SubscribeOptions } from './replica/replica.js'
export { Session } from './replica/sessions/session.js'
export type { Change } from './replica/subscriptions/subscription.js'
export { KeyRing, type KeyRingOptions } from './wal/key-ring.js'
export type { KeyRingKeys } from './wal/keys.js'
export type { CallOptions } from './transport/wire/call-options.js'
export type { PeerStatus } from './transport/peer/transport.js'
export type { SnapshotStatus } from './replica/snapshots/snapshot-status.js'
export type { Progress } from './snapshot/progress.js'
export {
  pruneBackup,
  type PrunedPartition,
  type PruneOptions,
} from './node/recovery/prune-backup.js'
export {
  restoreCluster,
  type ClusterRestore,
  type RestoreClusterOptions,
} from './node/recovery/restore-cluster.js'
export type { MountOptions } from './config/mounts.js'
export type { Mount } from './node/databases/mounts.js'
