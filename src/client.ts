/** `clustor/client`: the remote client. */
export { ClustorError } from './base/errors.js'
export type { ErrorCode, Outcome } from './base/errors.js'
export type { PartitionHistory } from './base/history.js'
export type { Payload } from './base/values.js'
export type { LogIndex, Term } from './base/ids.js'
export type { KeyRange, KeyValueResult, KeyValueRow } from './key-value/codec.js'
export { Client } from './client/client.js'
export type { ClientOptions, StatusOptions, SubscribeOptions } from './client/client.js'
export { KeyValueClient } from './key-value/client.js'
export type { PutOptions } from './key-value/client.js'
export type { Election, Leader } from './key-value/election.js'
export type { OperationResult } from './key-value/extended-commands.js'
export type { LeaseInfo } from './key-value/extended-queries.js'
export type { Lease, LeaseOptions } from './key-value/lease.js'
export type { HeldLock, WithLockOptions } from './client/cluster-lock.js'
export type { Lock, LockOptions } from './key-value/lock.js'
export type { Listing, Scan, ScanOptions } from './key-value/scan.js'
export type {
  Condition,
  KeyOperation,
  Transaction,
  TransactionResult,
} from './key-value/transaction.js'
export type { KeyChange, Watch, WatchOptions, WatchPosition } from './key-value/watch.js'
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
export type { PlainNodeStatus, PlainPartitionStatus } from './replica/status/node-status.js'
export type { Proposed } from './client/proposal.js'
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
export type { CallOptions, ProposalOptions, QueryOptions } from './transport/wire/call-options.js'
export type { Consistency, Operation, SubscriptionEntry } from './transport/wire/client-service.js'
