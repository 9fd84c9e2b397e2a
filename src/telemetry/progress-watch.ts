/** Checks outcomes: whether each partition commits, applies, takes snapshots and is backed up, whatever may prevent it. Pure. */
import type { Activity, ProgressFacts } from './facts.js'

const activities: readonly Activity[] = ['commit', 'apply', 'snapshot', 'backup']

/** The part of a partition's status that shows progress. */
export interface WatchedPartition {
  readonly partition: string
  readonly role: string
  readonly lastIndex: number
  readonly commitIndex: number
  readonly appliedIndex: number
  readonly snapshots: {
    readonly index: number
    readonly isDue: boolean
    readonly progress: Step | null
    readonly backup: { readonly index: number | null; readonly progress: Step | null } | null
  } | null
}

interface Step {
  readonly done: number
}

/** Where an activity stands. */
interface Position {
  /** The last entry that it has completed, and the last one that it should complete. */
  readonly doneIndex: number
  readonly wantedIndex: number
  /** Changes while a long step advances. */
  readonly step?: number | undefined
}

interface Track extends Position {
  /** When work was first seen waiting at this index, and at this step; null while none waits. */
  readonly waitingSinceMs: number | null
  readonly stillSinceMs: number | null
}

export class ProgressWatch {
  readonly #overdueMs: Readonly<Record<Activity, number>>
  #tracks = new Map<string, Track>()

  constructor(backupLagMs: number) {
    // Far beyond what load or a stalled process explains.
    const backup = Math.max(60_000, 6 * backupLagMs)
    this.#overdueMs = { commit: 30_000, apply: 60_000, snapshot: 600_000, backup }
  }

  /** Work counts as waiting from the first look that finds it, so a pause between two looks makes nothing overdue.
   *  @param expected whether any node has `backupTo`. */
  look(
    partitions: readonly WatchedPartition[],
    expected: { readonly backups: boolean },
    nowMs: number,
  ): ProgressFacts[] {
    const before = this.#tracks
    this.#tracks = new Map()
    return partitions.flatMap((status) =>
      activities.flatMap((activity) => {
        const position = positionOf(activity, status, expected)
        if (position === null) return []
        const key = `${activity} ${status.partition}`
        const track = nextTrack(before.get(key), position, nowMs)
        this.#tracks.set(key, track)
        return {
          partition: status.partition,
          activity,
          doneIndex: track.doneIndex,
          wantedIndex: track.wantedIndex,
          ageMs: Math.round(nowMs - (track.waitingSinceMs ?? nowMs)),
          isOverdue: nowMs - (track.stillSinceMs ?? nowMs) >= this.#overdueMs[activity],
        }
      }),
    )
  }
}

/** Null if the activity is not this replica's. */
function positionOf(
  activity: Activity,
  { role, lastIndex, commitIndex, appliedIndex, snapshots }: WatchedPartition,
  expected: { readonly backups: boolean },
): Position | null {
  if (role === 'stopped') return null
  if (activity === 'apply') return { doneIndex: appliedIndex, wantedIndex: commitIndex }
  if (activity === 'snapshot') {
    if (snapshots === null) return null
    const { index, isDue, progress } = snapshots
    return { doneIndex: index, wantedIndex: isDue ? appliedIndex : index, step: progress?.done }
  }
  if (role !== 'leader') return null
  if (activity === 'commit') return { doneIndex: commitIndex, wantedIndex: lastIndex }
  if (!expected.backups) return null
  const { index, progress } = snapshots?.backup ?? {}
  // Each failed round begins at 0 again, which is no progress.
  const step = progress?.done === 0 ? undefined : progress?.done
  return { doneIndex: index ?? 0, wantedIndex: appliedIndex, step }
}

function nextTrack(last: Track | undefined, now: Position, nowMs: number): Track {
  if (now.doneIndex >= now.wantedIndex) return { ...now, waitingSinceMs: null, stillSinceMs: null }
  const same = last?.doneIndex === now.doneIndex ? last : undefined
  return {
    ...now,
    waitingSinceMs: same?.waitingSinceMs ?? nowMs,
    stillSinceMs: (same?.step === now.step ? same?.stillSinceMs : null) ?? nowMs,
  }
}
