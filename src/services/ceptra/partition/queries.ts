import { deliveryQueries, deliveryStatus } from '../delivery/queries.js'
import { unsetClock } from '../engine/clock.js'
import type { Version } from '../engine/installed.js'
import { compileVersion } from '../engine/installed.js'
import type { Mark } from '../engine/marks.js'
import { isFull } from '../engine/memory.js'
import type { Partition } from '../engine/partition.js'
import type { Pipeline } from '../engine/pipeline.js'
import type { RefusedRun } from '../engine/uncounted.js'
import { nearestLane } from '../explain/limits.js'
import { bundleId } from '../language/bundle.js'

/** A bundle as its partition has it. */
export interface BundleStatus {
  /** Names its text, as barriers and warm-ups do. */
  readonly id: string
  readonly name: string
  readonly version: number
  readonly rules: number
  readonly lanes: number
  readonly alerts: number
  readonly late: number
  readonly errors: number
  readonly overflows: number
  /** Milliseconds since 1970; null before the first event. */
  readonly watermark: number | null
}

/** What a partition answers about itself, by name. Each runs between two batches, beside the engine. */
export const queries = {
  /** @param nowMs decides which faults are recent; null for the time of the log. */
  status: (partition: Partition, nowMs: number | null) => ({
    appliedIndex: partition.appliedIndex,
    waiting: partition.waiting,
    frozen: partition.intake.frozen,
    lastEventIndex: partition.intake.lastIndex,
    ...partition.intake.counts,
    faults: partition.intake.faults.recent(nowMs ?? partition.intake.leaderMs),
    settings: partition.settings.current,
    horizon: Number.isFinite(partition.horizon) ? partition.horizon : null,
    stall: partition.stall,
    leaderMs: partition.intake.leaderMs,
    memory: {
      usedBytes: partition.usedBytes,
      limitBytes: partition.budget.limitBytes,
      isFull: isFull(partition.usedBytes, partition.budget.limitBytes),
    },
    latenessMs: partition.latenessMs,
    dedupSize: partition.intake.dedup.size,
    dedupWindowMs: partition.intake.dedup.windowMs(partition.intake.leaderMs),
    derived: partition.outbox.sequence,
    ...deliveryStatus(partition),
    bundles: [...partition.active.values()].map(({ pipeline }) => ({
      ...statusOf(pipeline),
      lateByReason: pipeline.late.counts,
      uncounted: pipeline.uncounted.counts,
      recent: pipeline.uncounted.recent,
      mostlyLate: pipeline.uncounted.isMostlyLate,
      pending: pipeline.pendingCount,
      health: pipeline.health?.report() ?? [],
      senders: pipeline.senders ?? null,
      faults: pipeline.faults?.recent(nowMs ?? partition.intake.leaderMs) ?? [],
      bytes: pipeline.memory.bytes,
    })),
    staged: [...partition.staged.values()].map(({ installed, live, next, from }) => ({
      ...statusOf(installed.pipeline),
      live,
      from,
      next,
    })),
  }),

  /** For the console: how near each rule is to firing, how often it has since a moment, and the events around the watermark. */
  outlook: (partition: Partition, fromMs: number) =>
    [...partition.active.values()].map(({ bundle, pipeline }) => ({
      bundle: bundle.name,
      rules: bundle.rules.map((rule) => nearestLane(pipeline, rule)),
      fired: partition.outbox.firedSince(bundle.name, fromMs),
      panes: pipeline.recentPanes.list(),
    })),

  /** Derived events after a sequence number; with null the newest. */
  events: (partition: Partition, { after, limit }: { after: number | null; limit: number }) =>
    after === null ? partition.outbox.latest(limit) : partition.outbox.after(after, { limit }),

  ...deliveryQueries,

  /** A derived event with the text of the version that said it, and where to begin to read for an explanation. */
  derived: (partition: Partition, id: string) => {
    const found = partition.outbox.find(id)
    if (found === undefined) return null
    const isEnd = found.event.status === 'resolved'
    const derived = (isEnd ? partition.outbox.beginningOf(found) : undefined) ?? found
    const { bundle, at, basis } = derived
    const text = partition.textOf(derived)
    const version: Version | null =
      text === undefined
        ? null
        : {
            text,
            ...(basis && { ordered: true }),
            ...(basis?.fleet && { fleet: true }),
            ...(basis?.isolated && { isolated: true }),
            ...(basis?.runs && { runs: true }),
          }
    const index = Math.min(derived.index, ...(basis?.steps ?? []).map((step) => step.index))
    const since = basis?.pendingSince ?? at
    return { derived, version, start: startOf(partition, { bundle, at, index, since }, version) }
  },

  omitted: (partition: Partition, first: number) => partition.omissions.since(first),

  settings: (partition: Partition, _: null) => partition.settings.versions,

  late: ({ name: partition, active }: Partition, _: null) =>
    [...active].flatMap(([bundle, { pipeline }]) =>
      pipeline.late.latest.map((sample) => ({ partition, bundle, ...sample })),
    ),

  lastDigest: ({ digests }: Partition, _: null) => [...digests].at(-1) ?? null,

  digestAt: (partition: Partition, index: number) => partition.digests.get(index) ?? null,

  /** Where an event of that id stands; null when it is not known (any more). */
  eventIndex: (partition: Partition, id: string) => partition.intake.dedup.findId(id) ?? null,

  /** Where to begin to read, to explain what a bundle makes of an event. */
  start: (partition: Partition, of: { bundle: string; at: number; index: number }) =>
    startOf(partition, of),

  startOfLast: (partition: Partition, of: { bundle: string; durationMs: number }) =>
    partition.startOfLast(of.durationMs, of.bundle),

  /** The bundle in force with that rule. */
  ruleText: (partition: Partition, rule: string) => {
    const bundles = [...partition.active.values()].map(({ bundle }) => bundle)
    const found = bundles.find(({ rules }) => rules.some(({ name }) => name === rule))
    const rules = bundles.flatMap((bundle) => bundle.rules.map(({ name }) => name))
    const version = partition.active.get(found?.name ?? '')?.version ?? null
    return { name: found?.name ?? null, version, rules }
  },

  versionInForce: ({ active }: Partition, name: string) => active.get(name)?.version ?? null,

  definition: (partition: Partition, name: string) => {
    const text = partition.active.get(name)?.bundle.text
    return text ?? partition.staged.get(name)?.installed.bundle.text ?? null
  },
} as const

export type Queries = typeof queries

/** The state of a partition as the engine told it a moment ago. */
export type PartitionView = ReturnType<Queries['status']>

function statusOf(pipeline: Pipeline): BundleStatus {
  const { bundle, clock, counts } = pipeline
  return {
    id: bundleId(bundle),
    name: bundle.name,
    version: bundle.version,
    rules: bundle.rules.length,
    lanes: pipeline.laneCount,
    alerts: pipeline.alertCount,
    late: pipeline.late.total,
    errors: counts.errors,
    overflows: pipeline.overflows,
    watermark: clock.save().watermark,
  }
}

/** The first entry that may matter to the windows of a moment, the bundle's clock there, and where it had no room.
 *  @param version the one that evaluated; null for the one in force. */
function startOf(
  { active, marks }: Partition,
  { bundle, at, index, since = at }: { bundle: string; at: number; index: number; since?: number },
  version: Version | null = null,
): Start {
  const installed = active.get(bundle)
  const isInForce = version === null || version.text === installed?.bundle.text
  const { queries = [] } = (isInForce ? installed?.bundle : compileVersion(version)) ?? {}
  const windows = queries.map(({ query: { range } }) => range.windowMs + range.offsetMs)
  // A pane more than the window, because windows are whole panes.
  const fromMs = Math.min(since, at - Math.max(0, ...windows) * 1.01) - 1_000
  const own = isInForce ? installed?.marks.before(fromMs, at) : null
  const refused = isInForce ? (installed?.pipeline.uncounted.runs ?? []) : []
  if (own && own.index <= index) return { ...own, refused }
  // The version in force has not read that far back; the partition knows where those events are.
  const first = Math.min(index, marks.before(fromMs, at)?.index ?? index)
  return { index: first, clock: unsetClock, refused }
}

/** Where an explanation begins to read the log. */
export interface Start extends Mark {
  readonly refused: readonly RefusedRun[]
}
