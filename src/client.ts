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
export type { ScanOptions } from './key-value/client.js'
export type { Proposed } from './client/proposal.js'
export type {
  AdministrationOptions,
  ClusterAdministration,
  MemberRow,
  NodeRow,
  PartitionRow,
  UpgradeReport,
} from './control-plane/administration.js'
export type { CallOptions, ProposalOptions, QueryOptions } from './transport/call-options.js'
export type { Consistency, Operation, SubscriptionEntry } from './transport/client-service.js'
