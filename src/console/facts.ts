/** What the console is told once a second: `/v1/cluster`. Plain data, as it travels. */

/** The cluster as one node sees it. */
export interface ClusterFacts {
  readonly cluster: string
  /** The node that gathered this. */
  readonly seenThrough: string
  readonly atMs: number
  readonly nodes: readonly NodeFacts[]
  /** As the control plane has it, with those that no node lists; 0 without one. */
  readonly partitionCount: number
  readonly reasons: readonly ReasonFacts[]
  readonly operations: readonly OperationFacts[]
  /** Those that the program around the node adds to the menu. */
  readonly pages?: readonly ShownPage[]
}

export interface NodeFacts {
  readonly node: string
  /** Since when it has not answered; null for one that does. */
  readonly silentSinceMs: number | null
  readonly version: string | null
  /** The gates that its version knows; an older version says nothing of them. */
  readonly gates?: readonly string[]
  /** Of the volume of its data, 0 to 1; null when it is not known. */
  readonly diskFree: number | null
  readonly partitions: readonly PartitionFacts[]
  /** Partitions that are not listed, since there are so many. */
  readonly partitionsLeftOut: number
  /** How many it leads, listed or not. Older versions tell neither this nor what follows. */
  readonly leads?: number
  readonly zone?: string
  readonly state?: 'active' | 'drained' | 'leaving'
}

export interface PartitionFacts {
  readonly partition: string
  readonly role: 'leader' | 'follower' | 'candidate' | 'learner' | 'stopped'
  readonly leader: string | null
  readonly term: number
  readonly firstIndex: number
  readonly commitIndex: number
  readonly durableIndex: number
  readonly logBytes: number
  readonly snapshot: { readonly index: number; readonly atMs: number } | null
  readonly backup?: { readonly index: number | null; readonly lastError: string | null } | null
  readonly writesPerSecond: number
  /** Average time of a sync here within the last second; null when there was none. */
  readonly diskMs: number | null
  /** Why it takes no writes here: its disk is full or hangs, it stopped. */
  readonly refuses: string | null
  /** What a write waits for, on the leader; null while nobody writes. */
  readonly stages: StageFacts | null
  /** All members as their leader sees them, itself among them; empty elsewhere. */
  readonly members: readonly MemberFacts[]
  /** Of a typed machine, the calls that took most time on this node. */
  readonly calls?: readonly CallFacts[]
  /** Only the leader reports it. */
  readonly database?: DatabaseFacts
  /** What has lately held a database's write queue, with the largest share first. Only the leader reports it. */
  readonly waits?: readonly WaitFacts[]
}

export interface WaitFacts {
  readonly name: string
  /** The waits of all writes, added up. */
  readonly waitMs: number
  /** From 0 to 1. */
  readonly share: number
}

export interface CallFacts {
  readonly kind: string
  readonly name: string
  readonly count: number
  readonly errorCount: number
  readonly totalMs: number
  readonly longestMs: number
  readonly slowestStatement: string | null
  /** A SQL error of the last minute. */
  readonly fault: string | null
  /** The kind of constraint that a statement has violated last. */
  readonly violation?: string | undefined
}

export interface DatabaseFacts {
  readonly bytes: number
  readonly timerCount: number
  /** The first ones by name. */
  readonly tables: readonly {
    readonly name: string
    readonly columns: number
    readonly indexes: number
  }[]
  readonly tableCount: number
  /** The last ones that were applied. */
  readonly migrations: readonly string[]
  readonly migrationCount: number
}

export interface MemberFacts {
  readonly node: string
  readonly learns: boolean
  readonly isActive: boolean
  readonly matchIndex: number
  readonly roundTripMs: number | null
  /** Medians of its answers to appends: its disk time, and the time from the leader's append to the answer. */
  readonly write?: { readonly diskMs: number; readonly heardMs: number } | null
  /** The snapshot that it gets, by its index. */
  readonly snapshotIndex: number | null
}

/** Median and 99th percentile of the last ten seconds. */
export interface Latency {
  readonly medianMs: number
  readonly p99Ms: number
}
export const stageNames = ['queue', 'disk', 'quorum', 'apply'] as const
export type StageName = (typeof stageNames)[number]
export type StageFacts = Readonly<Record<StageName | 'write', Latency>>

/** What writes to the partitions waited for at a moment. */
export interface PastFacts {
  readonly atMs: number
  readonly stages: Readonly<Partial<Record<string, StageFacts>>>
}

export interface ReasonFacts {
  /** Stays the same for as long as the reason lasts. */
  readonly id: string
  readonly toldBy: string
  readonly code: string
  readonly subject: string
  readonly sentence: string
  /** The sentences of the reasons that this one causes. */
  readonly effects?: readonly string[]
  /** What helps, and the command in it; null when there is none to type. */
  readonly help: string
  readonly command: string | null
  /** The node on whose machine the command is to be typed, when that matters. */
  readonly on?: string
  readonly sinceMs: number
  /** Whether it does not act on writes or copies yet. */
  readonly canWait: boolean
  /** It is for information, and needs no attention. */
  readonly isNote?: boolean
  /** The partitions whose writes all fail because of it. */
  readonly failing?: readonly string[]
}

/** An earlier or lasting problem, as `/v1/incidents` tells it. */
export interface IncidentFacts extends Pick<ReasonFacts, 'code' | 'subject' | 'sentence' | 'help'> {
  readonly effects: readonly string[]
  readonly nodes: readonly string[]
  readonly startMs: number
  readonly endMs: number | null
  readonly count: number
}

/** Work that takes its time, as `node.operations` tells it. */
export interface OperationFacts {
  readonly id: string
  readonly title: string
  /** 0 to 1; null when unknown. */
  readonly done: number | null
  readonly progress: string
  readonly waitsFor: string
  readonly steps?: readonly StepFacts[]
  readonly command?: string
}

export interface StepFacts {
  readonly name: string
  readonly state: 'done' | 'busy' | 'stuck' | 'next'
  readonly note?: string
}

/** A product's page in the menu. */
export interface PageLink {
  /** The label in the menu, which also identifies the page and must be unique. */
  readonly name: string
  /** Behind `g`. */
  readonly key: string
}

/** The number of items on a page that need attention. */
export interface PageCount {
  /** Shown beside the page's name in the menu; 0 hides it. */
  readonly count: number
  /** What they are: `alerts firing`. */
  readonly of: string
}

export interface ShownPage extends PageLink {
  /** The count shown in the menu; absent if the page was added without one. */
  readonly open?: PageCount
}
