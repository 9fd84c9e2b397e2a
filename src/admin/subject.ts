import type { CallGuard } from '../security/call-guard.js'
import type { ClusterAdministration } from '../control-plane/administration.js'
import type { FeedViews } from '../control-plane/feeds.js'
import type { Explanations } from '../telemetry/explanations.js'
import type { ProofFacts } from '../telemetry/facts.js'
import type { HealthChecks } from '../telemetry/health.js'
import type { MetricsRegistry } from '../telemetry/registry.js'

import type { ConsolePages } from './pages.js'

export type SnapshotWork = 'snapshot' | 'snapshots' | 'verify-snapshots' | 'compact' | 'backup'

/** The node that a listener speaks for. Its values are plain: they become JSON as they are. */
export interface AdminSubject {
  /** Option adminRequestsMax. */
  readonly requestsMax: number
  readonly health: HealthChecks
  /** The name of the node. */
  readonly node: string
  readonly why: Explanations
  /** What the program around the node adds to the console. */
  readonly pages: ConsolePages
  readonly registry: MetricsRegistry
  /** Who may read the metrics; everybody by default. */
  readonly metricsRole?: 'none' | 'observer'
  /** Whether this node runs an application with `standby` that is the active one. */
  readonly isApplicationActive: () => boolean
  /** The node without its partitions. */
  status(): Readonly<Record<string, unknown>>
  partitions(): readonly PlainPartition[]
  /** Resolves when `partitions` includes one that was asleep. */
  readonly wake: (partition: string) => Promise<void>
  /** Undefined without a control plane. */
  proofOf(partition: string): ProofFacts | undefined
  /** 0 without a control plane. */
  routingEpochOf(partition: string): number
  /** How long ago the node heard the leader of the control plane; 0 while it does. */
  controlAgeMs(): number
  /** Moves, adds and removes nodes and partitions. */
  readonly administration: ClusterAdministration
  readonly feeds: FeedViews
  /** The document with a `signature` by this node, which is empty when it has no certificate. */
  signed(document: object): object
  /** Who may change what. */
  readonly guard: CallGuard
  /** The run-time settings of this node's replicas. */
  readonly overrides: {
    readonly isInFallback: boolean
    tuningOf(partition: string): {
      readonly durability: string
      readonly snapshotsPausedFor: string | null
    }
    /** @param value null ends the override. */
    setUntilRestart(
      name: 'durability' | 'snapshots',
      value: string | null,
      about: Record<'partition' | 'author' | 'reason', string>,
    ): Promise<void>
  }
  /** Work on this node's replica of a partition, which may take minutes. */
  work(kind: SnapshotWork, partition: string): Promise<unknown>
  /** What the node does about damaged data of its own. */
  repairs(): {
    list(): readonly object[]
    damagedFiles(): Promise<readonly object[]>
    forget(): Promise<readonly object[]>
    replace(partition: string): void
  }
  /** Where the guard writes. */
  readonly auditFile: string
  /** What helps somebody who looks at the node from outside. */
  diagnostics(): Promise<object>
  /** Ends a pause that the program itself has set. */
  resumeSnapshots(partition: string): void
  /** The incidents of all nodes that lasted into the last milliseconds. */
  incidents(withinMs: number): Promise<object>
  /** What the charts of the console begin with. */
  past(): readonly object[]
  /** The whole cluster as this node sees it: what the console shows. */
  cluster(): Promise<{ readonly operations: readonly { readonly id: string }[] }>
}

/** The status of a partition, as `Partition.status()` gives it, without classes; these fields are read here. */
export interface PlainPartition {
  readonly partition: string
  readonly role: string
  readonly term: number
  readonly leader: string | null
  readonly commitIndex: number
  readonly appliedIndex: number
  readonly durableIndex: number
  readonly lastIndex: number
  readonly voters: readonly number[]
  readonly diskFull: string | null
  readonly pending: { readonly waitingProposals: number; readonly inFlightProposals: number }
  readonly flow: {
    readonly entryCredits: number
    readonly byteCredits: number
    readonly creditHint: string
  } | null
  readonly snapshots: {
    readonly index: number
    readonly lastError: string | null
    readonly pausedFor: string | null
  } | null
  readonly log: { readonly quarantined: { readonly message: string } | null }
  readonly why: readonly string[]
}
