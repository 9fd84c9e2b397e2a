/** `clustor/control`: what is asked of a cluster as a whole, and what it answers. `node.cluster` and `client.cluster` take these calls. */
export { ClustorError } from './base/errors.js'
export type { CpUnavailableResponse, ThrottleEnvelope } from './admin/seed-refusals.js'
export { administrationCalls } from './control-plane/administration.js'
export type {
  AdministrationCall,
  AdministrationOptions,
  ClusterAdministration,
  KeyRow,
  MemberRow,
  NodeBalance,
  NodeRow,
  OverrideRequest,
  PartitionRow,
  RebalanceReport,
  RebalanceStep,
  RoleTable,
  UpgradeReport,
} from './control-plane/administration.js'
export type {
  Barrier,
  BarrierStatus,
  Cutover,
  Routing,
  Warmup,
  WarmupRecord,
} from './control-plane/feeds.js'
export type { Comparison, ReplicaDigest } from './control-plane/comparison.js'
export type { Override } from './control-plane/overrides.js'
export type { ControlFeeds } from './node/control/control-feeds.js'
export type { Credits, Throttle, ThrottleReason } from './flow/throttle.js'
export { votersMax } from './control-plane/wanted-members.js'
export type { RollbackPreview } from './control-plane/administration.js'
