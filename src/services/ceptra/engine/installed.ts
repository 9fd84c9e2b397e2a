import { compileBundle } from '../language/bundle.js'
import type { Bundle } from '../language/bundle.js'
import type { Entry } from './entries.js'
import { resetsClock, tickOf } from './entries.js'
import type { Event } from './event.js'
import { LegacyPipeline } from './legacy/pipeline.js'
import type { Mark } from './marks.js'
import { Marks } from './marks.js'
import type { Budget } from './memory.js'
import { ownBudget } from './memory.js'
import { OrderedPipeline } from './ordered-pipeline.js'
import type { Firing, Pipeline } from './pipeline.js'
import type { Omitted } from './rereading.js'
import { Rereader } from './rereading.js'
import type { UncountedEvent } from './uncounted.js'

/** Behind this gate new versions are `bounded`, and a partition that has one writes format 4. */
export const boundedGate = 'ceptra-bounded-rules'

/** Behind this gate new versions are `ordered`, and a partition that has one writes format 5. */
export const lifecycleGate = 'ceptra-alert-lifecycle'

/** Behind this gate new versions have the flag `fleet`, and a partition that has one writes format 6. */
export const fleetGate = 'ceptra-fleets'

/** Behind this gate new versions are `isolated` (format 7), and events from the future are evaluated at their arrival. */
export const isolationGate = 'ceptra-isolation'

/** Behind this gate new versions have the flag `runs` (format 8), stale markers are stored, and a batch from the future is shifted. */
export const runsGate = 'ceptra-runs'

/** Behind this gate new versions have the flag `edits` (format 9). */
export const editsGate = 'ceptra-rule-edits'

/** Behind this gate new versions have the flag `overlaps` (format 10). */
export const overlapsGate = 'ceptra-overlapping-matches'

/** Behind this gate new versions are `scaled` (format 11). */
export const scaleGate = 'ceptra-0-8'

/** A version of a bundle. Its proposer sets the flags, so that all replicas treat it alike. */
export interface Version {
  readonly text: string
  readonly bounded?: true
  /** Its events are evaluated in the order of their times. */
  readonly ordered?: true
  /** It keeps time per sender, evaluates whole instants, and sends the labels of a lane with its alerts. */
  readonly fleet?: true
  /** The cluster has several partitions, so `partition_key` is checked. Only set beside `fleet`. */
  readonly partitioned?: true
  /** See `Dialect.isolated`. Only set beside `fleet`. */
  readonly isolated?: true
  /** See `Dialect.runs`. Only set beside `isolated`. */
  readonly runs?: true
  /** See `Dialect.edits`. Only set beside `runs`. */
  readonly edits?: true
  /** See `Dialect.overlaps`. Only set beside `edits`. */
  readonly overlaps?: true
  /** See `Dialect.scaled`. Only set beside `overlaps`. */
  readonly scaled?: true
}

/** The flags that a version can have. */
export const versionFlags = [
  'bounded',
  'ordered',
  'fleet',
  'partitioned',
  'isolated',
  'runs',
  'edits',
  'overlaps',
  'scaled',
] as const

/** The flags of a version that is defined with all gates open. */
export const currentFlags = {
  bounded: true,
  ordered: true,
  fleet: true,
  isolated: true,
  runs: true,
  edits: true,
  overlaps: true,
  scaled: true,
} as const

/** Picks the flags that are set, always in the same order. */
export const flagsOf = (
  isSet: (flag: (typeof versionFlags)[number]) => boolean,
): Omit<Version, 'text'> =>
  Object.fromEntries(versionFlags.filter(isSet).map((name) => [name, true]))

/** @throws BundleError */
export const compileVersion = ({
  text,
  ordered,
  fleet,
  isolated,
  runs,
  edits,
  overlaps,
  scaled,
}: Version): Bundle =>
  compileBundle(text, {
    legacy: ordered !== true,
    fleet: fleet === true,
    isolated: isolated === true,
    runs: runs === true,
    edits: edits === true,
    overlaps: overlaps === true,
    scaled: scaled === true,
  })

interface InstalledPorts {
  readonly budget: Budget
  readonly emit: (firing: Firing) => void
}

/** Makes the pipeline that a version's flags ask for. */
export function pipelineOf(partition: string, version: Version, ports: InstalledPorts): Pipeline {
  const bundle = compileVersion(version)
  const isPartitioned = version.partitioned === true
  if (version.ordered === true)
    return new OrderedPipeline(bundle, { partition, isPartitioned, ...ports })
  return new LegacyPipeline(partition, bundle, ports.emit, version.bounded === true)
}

/** Lets a pipeline follow an entry that is not of the kind `events`. */
export function followClock(pipeline: Pipeline, entry: Entry, leaderMs: number): void {
  if (entry.kind === 'tick') pipeline.tick({ leaderMs, stampMs: entry.leaderMs }, tickOf(entry))
  if (resetsClock(entry, pipeline.bundle.name)) pipeline.resetClock()
}

/** A bundle at work in a partition, with what is needed to explain it later. */
export class Installed {
  readonly version: Version
  readonly pipeline: Pipeline
  readonly marks = new Marks()

  constructor(partition: string, version: Version, ports: InstalledPorts) {
    this.version = { text: version.text, ...flagsOf((name) => version[name] === true) }
    this.pipeline = pipelineOf(partition, this.version, ports)
  }

  get bundle(): Bundle {
    return this.pipeline.bundle
  }

  /** Applies an entry of any kind, with the events that it lets in. @returns those that did not count. */
  apply(entry: Entry, events: readonly Event[], leaderMs: number): UncountedEvent[] {
    const { pipeline, marks } = this
    followClock(pipeline, entry, leaderMs)
    if (events.length > 0) {
      pipeline.applyAll(events, { leaderMs, stampMs: entry.leaderMs }, ({ time, index }) => {
        marks.note(time, index, pipeline.clock)
      })
    }
    return pipeline.uncounted.take(events[0]?.index ?? -1)
  }

  save(): InstalledState {
    return { ...this.version, marks: this.marks.save(), pipeline: this.pipeline.save() }
  }

  load({ marks, pipeline }: InstalledState): void {
    this.marks.load(marks)
    this.pipeline.load(pipeline as never)
  }
}

/** An installed bundle as plain data. */
export interface InstalledState extends Version {
  readonly marks: readonly (readonly [number, Mark])[]
  readonly pipeline: unknown
}

/** A version that is not in force yet. It reads the log from where it matters, and says nothing: what
 *  it knows depends on the log alone, however fast a replica gets there. */
export class Staged {
  readonly installed: Installed
  readonly from: number
  /** Its budget, fixed when it was defined: replicas let it read the log at different moments. */
  readonly limitBytes: number
  /** The next entry that it needs. */
  next: number
  /** Whether it has read everything that was applied, and gets each entry as it is applied. */
  live = false
  readonly reader: Rereader

  constructor(
    partition: string,
    { from, limitBytes, ...version }: Version & { from: number; limitBytes: number },
    omitted: Omitted,
  ) {
    this.reader = new Rereader(omitted)
    this.installed = new Installed(partition, version, {
      budget: ownBudget(limitBytes),
      emit: () => undefined,
    })
    this.limitBytes = limitBytes
    this.from = from
    this.next = from
  }

  apply(entry: Entry, index: number): void {
    if (index < this.next) return
    this.next = index + 1
    const events = this.reader.follow(entry, index)
    this.installed.apply(entry, events, this.reader.leaderMs)
  }

  /** Of a version that is live. */
  save(): StagedState {
    const { from, next, limitBytes, installed } = this
    const saved = { from, next, leaderMs: this.reader.leaderMs, installed: installed.save() }
    return installed.version.ordered === true ? { ...saved, limitBytes } : saved
  }

  load({ next, leaderMs, installed }: StagedState): void {
    this.next = next
    this.reader.leaderMs = leaderMs
    this.live = true
    this.installed.load(installed)
  }
}

/** A staged bundle as plain data. */
export interface StagedState {
  readonly from: number
  readonly next: number
  readonly leaderMs: number
  readonly installed: InstalledState
  readonly limitBytes?: number
}
