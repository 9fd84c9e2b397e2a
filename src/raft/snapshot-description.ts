import type { LogIndex, Term } from '../base/ids.js'
import type { MembershipConfiguration } from './membership.js'

/** A snapshot as the core sees it: what it stands for. Its data are the embedder's. */
export interface SnapshotDescription {
  /** The last entry that the snapshot covers. */
  readonly index: LogIndex
  /** The term of the entry at `index`. */
  readonly term: Term
  /** The configuration in force after that entry. */
  readonly configuration: MembershipConfiguration
}
