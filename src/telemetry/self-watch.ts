/** Looks at a node while nobody asks: at its progress, its resources and its settings, and keeps a record of its incidents. */
import type { ErrorCode } from '../base/errors.js'
import type { Options } from '../config/options.js'
import type { Reason } from './explanations.js'
import type { FailedWrites } from './failed-writes.js'
import type { Facts } from './facts.js'
import type { ResourceUse } from './resource-table.js'
import type { Logger } from './logger.js'
import type { Sample, Samples } from './metrics.js'
import { NodeRecord } from './node-record.js'
import { differenceSentence } from './outcome-reasons.js'
import { Descriptors, heapUse, memoryUse } from './process-resources.js'
import { ProgressWatch } from './progress-watch.js'
import type { WatchedPartition } from './progress-watch.js'
import { rankReasons } from './ranking.js'
import { isAlarming, levelOf, resourceLevels } from './resources.js'
import { resourceTable } from './resource-table.js'
import { SettingExchange } from './setting-exchange.js'
import type { SettingPorts } from './setting-exchange.js'
import { droppedLines } from './dropped-lines.js'
import { reasonOfEvent } from './event-reasons.js'
import { IncidentExchange } from './incident-exchange.js'
import type { RecentEvents } from './recent-events.js'

export interface SelfWatchPorts extends SettingPorts {
  readonly dataDir: string
  readonly options: Options
  readonly logger: Logger | undefined
  readonly tasks: { every(name: string, intervalMs: number, work: () => unknown): void }
  readonly recentEvents: RecentEvents
  mayUse(gate: 'machine-rules'): boolean
  /** The resources that the parts of the node count themselves. */
  resources(): readonly ResourceUse[]
  failuresOf(partition: string): FailedWrites | undefined
  reasons(): Promise<readonly Reason[]>
}

type Partition = WatchedPartition & { readonly sessions: number; readonly diskFull: string | null }
type WatchedFacts = Required<
  Pick<Facts, 'resources' | 'progress' | 'failingWrites' | 'differences' | 'events' | 'crashLoop'>
>

/** A stall is measured as the lateness of this timer, so it may be up to that much longer. */
const beatMs = 200
const stallMsMin = 250
/** The founders of a cluster may take this long to appear before waiting for them is an incident. */
const firstStartMs = 300_000
const pulseMs = 1_000
const lookMs = 5_000
/** A look reads the status of every partition, so with more than this many it happens less often. */
const partitionsPerLook = 250

export class SelfWatch {
  readonly record: NodeRecord
  readonly #ports: SelfWatchPorts
  readonly #settings: SettingExchange
  readonly #progress: ProgressWatch
  readonly #descriptors = new Descriptors()
  readonly #startMs = performance.now()
  #incidents: IncidentExchange | null = null
  #beatAtMs = Infinity
  #logged: readonly string[] = []
  #partitionCount = 0
  #looks = 0
  #isClosed = false

  constructor(ports: SelfWatchPorts) {
    const { node, dataDir, settings, options } = ports
    this.#ports = ports
    this.record = new NodeRecord({ node, dataDir, isEncrypted: settings['keysFile'] === 'set' })
    this.#settings = new SettingExchange(ports)
    this.#progress = new ProgressWatch(options.backupLagMs)
  }

  async start(): Promise<void> {
    const { tasks, recentEvents, node } = this.#ports
    await this.record.open()
    tasks.every('compare its settings', pulseMs, () => this.#compare())
    this.#incidents = new IncidentExchange(this.#ports, this.record)
    recentEvents.listen((event) => {
      const reason = reasonOfEvent(event, node)
      if (reason !== null) this.record.noteEvent(reason, Date.now() - event.longestMs)
    })
    tasks.every('time its event loop', beatMs, () => this.#beat())
    tasks.every('record its state', beatMs, () =>
      this.record.noteMemory({ heap: heapUse(), memory: memoryUse()[0] }),
    )
    tasks.every('share its incidents', pulseMs, () => this.#share())
    tasks.every('save its incidents', pulseMs, () => this.record.save())
    tasks.every('record its incidents', lookMs, () => this.#look())
  }

  stopping(): void {
    this.record.noteStopping()
    this.#share()
  }

  close(): Promise<void> {
    this.#isClosed = true
    return this.record.close()
  }

  facts(partitions: readonly Partition[], disk: Facts['disk']): WatchedFacts {
    const nowMs = performance.now()
    const failuresOf = (name: string): FailedWrites | undefined => this.#ports.failuresOf(name)
    const backups = this.#settings.isSetAnywhere('backupTo')
    this.#partitionCount = partitions.length
    return {
      events: this.#ports.recentEvents.facts(),
      crashLoop: this.record.crashLoop,
      differences: this.#settings.differences(),
      resources: [...this.#resources(partitions, nowMs), ...diskUse(disk, partitions)],
      progress: this.#progress.look(partitions, { backups }, nowMs).map((each) => {
        const isOfWrites = each.activity === 'commit' || each.activity === 'apply'
        const lastError = isOfWrites ? (failuresOf(each.partition)?.lastError ?? null) : null
        return lastError === null ? each : { ...each, lastError }
      }),
      failingWrites: partitions.flatMap(({ partition, role }) => {
        const streak = role === 'leader' ? failuresOf(partition)?.streak(nowMs) : null
        return streak ? { partition, ...streak } : []
      }),
    }
  }

  #resources(partitions: readonly Partition[], nowMs: number): ResourceUse[] {
    const refusalIn = (names: readonly string[], code: ErrorCode): { refusal?: string } => {
      const [refusal] = names.flatMap(
        (name) => this.#ports.failuresOf(name)?.recent(code, nowMs) ?? [],
      )
      return refusal === undefined ? {} : { refusal }
    }
    const names = partitions.map(({ partition }) => partition)
    const counted = this.#ports.resources().map((use) => {
      const isOfState = use.resource === 'state' || use.resource === 'leases'
      // Leases are to blame for a full state only if they are much of it.
      const isBlamed = isOfState && (use.resource === 'state' || levelOf(use) !== 'ok')
      return isBlamed ? { ...use, ...refusalIn(names, 'ERR_STATE_FULL') } : use
    })
    const limit = this.#ports.options.sessionsMax
    const sessions = partitions.map(({ partition, sessions: used }): ResourceUse => {
      // Below the limit, a session has expired because its client closed it.
      const refusal = used < limit ? {} : refusalIn([partition], 'ERR_SESSION_EXPIRED')
      return { resource: 'sessions', partition, used, limit, ...refusal }
    })
    return fullestOf([
      heapUse(),
      ...memoryUse(),
      ...this.#descriptors.use(),
      ...counted,
      ...sessions,
    ])
  }

  #beat(): void {
    const nowMs = performance.now()
    const durationMs = Math.round(nowMs - this.#beatAtMs - beatMs)
    this.#beatAtMs = nowMs
    if (durationMs > stallMsMin) this.#ports.recentEvents.add({ kind: 'stall', durationMs })
  }

  #share(): void {
    if (this.#ports.mayUse('machine-rules')) this.#incidents?.announce(performance.now())
  }

  #compare(): void {
    this.#settings.announce(performance.now())
    const differences = this.#settings.differences()
    for (const { option, values } of differences) {
      if (this.#logged.includes(option)) continue
      this.#ports.logger?.warn({ option, values }, `${differenceSentence({ option, values })}.`)
    }
    this.#logged = differences.map(({ option }) => option)
  }

  async #look(): Promise<void> {
    this.#looks += 1
    if (this.#looks * partitionsPerLook < this.#partitionCount) return
    this.#looks = 0
    const { node: toldBy } = this.#ports
    const reasons = await this.#ports.reasons()
    const isNew = this.record.isFirstRun && performance.now() - this.#startMs < firstStartMs
    if (this.#isClosed || (isNew && reasons.some(({ code }) => code === 'starting'))) return
    await this.record.noteProblems(rankReasons(reasons.map((each) => ({ ...each, toldBy }))))
  }
}

function diskUse(disk: Facts['disk'], partitions: readonly Partition[]): ResourceUse[] {
  if (disk === null) return []
  const [refusal] = partitions.flatMap(({ diskFull }) => diskFull ?? [])
  const [used, limit] = [disk.totalBytes - disk.freeBytes, disk.totalBytes]
  return [{ resource: 'disk', used, limit, ...(refusal !== undefined && { refusal }) }]
}

/** Of a resource that each partition has, the one that is worst off stands for all. */
function fullestOf(uses: readonly ResourceUse[]): ResourceUse[] {
  const weigh = ({ used, refusal }: ResourceUse): number =>
    refusal === undefined ? used : Infinity
  const names = new Set([...Object.keys(resourceTable), ...uses.map(({ resource }) => resource)])
  return [...names].flatMap((name) => {
    const [first, ...others] = uses.filter(({ resource }) => resource === name)
    return first === undefined ? [] : others.reduce((a, b) => (weigh(b) > weigh(a) ? b : a), first)
  })
}

/** @param shown the partitions that have metrics of their own. */
export function watchedSamples(
  { resources = [], progress = [], differences = [], owedWork = [], partitions }: Facts,
  shown: readonly { readonly partition: string }[],
): Samples {
  const each = (valueOf: (use: ResourceUse) => number | null): Sample[] =>
    resources.flatMap((use) => {
      const value = valueOf(use)
      return value === null ? [] : { labels: { resource: use.resource }, value }
    })
  const names = new Set(shown.map(({ partition }) => partition))
  const backups = [
    ...progress.filter(({ activity }) => activity === 'backup'),
    ...owedWork.filter(({ duty }) => duty === 'upload'),
  ]
  const backupAgeMs = backups.reduce((oldest, { ageMs }) => Math.max(oldest, ageMs), 0)
  return {
    clustor_resource_used: each(({ used }) => used),
    clustor_resource_limit: each(({ limit }) => limit),
    clustor_resource_state: each((use) =>
      isAlarming(use) ? resourceLevels.indexOf(levelOf(use)) : 0,
    ),
    clustor_partition_progress_age_ms: progress
      .filter(({ partition }) => names.has(partition))
      .map(({ partition, activity, ageMs }) => ({ labels: { partition, activity }, value: ageMs })),
    clustor_backup_age_ms: backups.length === 0 ? [] : [{ labels: {}, value: backupAgeMs }],
    clustor_partition_lag_ms: partitions
      .filter(({ partition }) => names.has(partition))
      .map(({ partition, behind, applyLagMs }) => ({
        labels: { partition },
        value: Math.max(applyLagMs, ...behind.map(({ lagMs }) => lagMs)),
      })),
    clustor_start_time_ms: [{ labels: {}, value: Math.round(performance.timeOrigin) }],
    clustor_log_lines_dropped_total: [{ labels: {}, value: droppedLines.count }],
    clustor_settings_differing: [{ labels: {}, value: differences.length }],
  }
}
