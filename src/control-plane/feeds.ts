/** What programs keep in `_control` and read as feeds: warm-ups, the barriers that wait for them, and where requests go. */
import { ClustorError } from '../base/errors.js'
import { readCount, readRecord, readRows, readWord, readWords } from './known-member.js'

const warmupStates = ['Pending', 'Replaying', 'Ready', 'Expired'] as const

/** How far one replica has prepared a bundle: a new version of whatever its state machine runs. */
export interface Warmup {
  /** The name of the partition whose replica is warming up. */
  readonly partition: string
  /** The program's identifier for the new version; a barrier must be waiting for it. */
  readonly bundle: string
  /** Set by the program; only `Ready` counts toward a barrier. */
  readonly state: (typeof warmupStates)[number]
  /** The last entry of the partition that the bundle has read. */
  readonly checkpointIndex: number
  /** From 0 to 1. */
  readonly readyRatio: number
}

/** A warm-up as `_control` holds it. */
export interface WarmupRecord extends Warmup {
  /** The name of the node that reported it. */
  readonly node: string
  /** By the clock of the leader of `_control`, in ms since 1970. */
  readonly updatedAtMs: number
}

/** Holds the activation of a bundle back until its partitions are warm. */
export interface Barrier {
  /** A barrier replaces the one of the same id. */
  readonly id: string
  /** The program's identifier for the version to activate; warm-ups must use the same one. */
  readonly bundle: string
  /** The names of the partitions that must be warm; at least one. */
  readonly partitions: readonly string[]
  /** The `readyRatio` that a replica needs, above 0 and at most 1. */
  readonly threshold: number
  /** It cannot be passed after this moment, in ms since 1970. */
  readonly deadlineMs: number
  /** Older records do not count; 0 lets all count. */
  readonly windowMs: number
}

/** A barrier as `_control` holds it. */
export interface RaisedBarrier extends Barrier {
  /** Whether the activation is decided: every partition is to carry it out. */
  readonly isPassed: boolean
}

/** A barrier with what the records say about it. */
export interface BarrierStatus extends Barrier {
  /** `Ready` while all partitions are warm, `Expired` after the deadline, and `Passed` after
   *  `passBarrier`; otherwise `Pending`. */
  readonly state: 'Pending' | 'Ready' | 'Expired' | 'Passed'
  /** The partitions that are not warm, sorted. */
  readonly missing: readonly string[]
}

/** The last cutover between clusters. */
export interface Cutover {
  /** 1 before the first one. */
  readonly epoch: number
  /** Where the requests go that this cluster does not take. */
  readonly routes: readonly string[]
}

/** Where a partition is. */
export interface Routing {
  /** The partition's name, which is unique in the cluster. */
  readonly partition: string
  /** Increases when the partition's placement changes, and at every cutover. */
  readonly routingEpoch: number
  /** Its term; 0 on a node that does not hold it. */
  readonly term: number
  /** The names of the nodes assigned to hold the partition. */
  readonly members: readonly string[]
  /** Null when this node knows none. */
  readonly leader: string | null
}

/** The feeds, read from a node's own copy of `_control`: at once, and possibly old. */
export interface FeedViews {
  /** False until the node has found its cluster and has heard of its founding. */
  readonly hasBegun: boolean
  /** Sorted by name. */
  routing(): readonly Routing[]
  /** Every gate that this node knows, and whether the cluster uses it. */
  features(): readonly { readonly gate: string; readonly isEnabled: boolean }[]
  /** The latest record for each node, partition and bundle that a barrier waits for. */
  warmups(): readonly WarmupRecord[]
  /** The oldest first. */
  barriers(): readonly BarrierStatus[]
  /** Where the nodes answer HTTP, as far as they have said so. */
  urls(): Readonly<Record<string, string>>
  /** The latest cutover; epoch 1 with no routes before the first one. */
  cutover(): Cutover
}

/** The part of `_control` behind the gate `feeds`. */
export interface FeedState {
  readonly warmups: readonly WarmupRecord[]
  readonly barriers: readonly RaisedBarrier[]
  readonly urls: Readonly<Record<string, string>>
  readonly cutover: Cutover
  /** The nodes that are to vote in `_control`; empty while the cluster chooses. */
  readonly voters: readonly string[]
}

export const emptyFeeds: FeedState = {
  warmups: [],
  barriers: [],
  urls: {},
  cutover: { epoch: 1, routes: [] },
  voters: [],
}

/** A change of that part. */
export type FeedChange =
  | { readonly what: 'warmup'; readonly node: string; readonly warmups: readonly Warmup[] }
  | { readonly what: 'raise'; readonly barrier: Barrier }
  | { readonly what: 'pass' | 'withdraw' | 'finish'; readonly id: string; readonly bundle: string }
  | { readonly what: 'url'; readonly node: string; readonly url: string }
  | { readonly what: 'cutover'; readonly cutover: Cutover }
  | { readonly what: 'voters'; readonly nodes: readonly string[] }

/** Reads a change from parsed JSON. @throws ERR_PROTOCOL, ERR_INVALID_ARGUMENT naming what has not its form. */
export function readFeedChange(value: unknown): FeedChange {
  const map = readRecord(value)
  const what = readWord(map, 'what') as FeedChange['what']
  switch (what) {
    case 'warmup':
      return { what, node: readWord(map, 'node'), warmups: readRows(map['warmups'], readWarmup) }
    case 'raise':
      return { what, barrier: readBarrier(map['barrier']) }
    case 'pass':
    case 'withdraw':
    case 'finish':
      return { what, id: readWord(map, 'id'), bundle: readWord(map, 'bundle') }
    case 'url':
      return { what, node: readWord(map, 'node'), url: readWord(map, 'url') }
    case 'cutover':
      return { what, cutover: readCutover(map['cutover']) }
    case 'voters':
      return { what, nodes: readWords(map, 'nodes') }
    default:
      throw invalid(`the feeds know no change ${String(what satisfies never)}`)
  }
}

function readWarmup(value: unknown): Warmup {
  const map = readRecord(value)
  const state = warmupStates.find((each) => each === map['state'])
  if (state === undefined) throw invalid(`a warm-up is one of ${warmupStates.join(', ')}`)
  return {
    partition: readWord(map, 'partition'),
    bundle: readWord(map, 'bundle'),
    state,
    checkpointIndex: readCount(map['checkpointIndex'], 'checkpointIndex'),
    readyRatio: readRatio(map['readyRatio'], 'readyRatio'),
  }
}

function readBarrier(value: unknown): Barrier {
  const map = readRecord(value)
  const barrier = {
    id: readWord(map, 'id'),
    bundle: readWord(map, 'bundle'),
    partitions: readWords(map, 'partitions'),
    threshold: readRatio(map['threshold'], 'threshold'),
    deadlineMs: readCount(map['deadlineMs'], 'deadlineMs'),
    windowMs: readCount(map['windowMs'], 'windowMs'),
  }
  if (barrier.partitions.length > 0 && barrier.threshold > 0) return barrier
  throw invalid(`barrier ${barrier.id} needs a partition, and a threshold above 0`)
}

function readCutover(value: unknown): Cutover {
  const map = readRecord(value)
  return { epoch: readCount(map['epoch'], 'epoch'), routes: readWords(map, 'routes') }
}

function readRatio(value: unknown, name: string): number {
  if (typeof value === 'number' && value >= 0 && value <= 1) return value
  throw invalid(`${name} is a number from 0 to 1, not ${String(value)}`)
}

const invalid = (message: string): ClustorError => new ClustorError('ERR_INVALID_ARGUMENT', message)
