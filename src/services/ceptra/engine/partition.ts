import { CeptraError } from '../errors.js'
import { bundleId } from '../language/bundle.js'
import type { Bundle } from '../language/bundle.js'
import { ChannelMoves, identityOf } from './channel-moves.js'
import type { ClockState } from './clock.js'
import { unsetClock } from './clock.js'
import { describe } from './describe.js'
import type { Entry } from './entries.js'
import { derivedId } from './hash.js'
import type { Stall } from './horizon.js'
import { horizonOf, stallOf } from './horizon.js'
import { compileVersion, Installed, Staged } from './installed.js'
import type { InstalledState, StagedState, Version } from './installed.js'
import { Intake } from './intake.js'
import type { Duplicate, IntakeState, Refusal } from './intake.js'
import { Clock } from './legacy/clock.js'
import type { Mark } from './marks.js'
import { Marks } from './marks.js'
import type { Budget } from './memory.js'
import { minimumShareOf } from './memory.js'
import { OrderedPipeline } from './ordered-pipeline.js'
import type { Derived, DerivedEvent, OutboxState, Receipt } from './outbox.js'
import { Outbox } from './outbox.js'
import type { Firing, Pipeline } from './pipeline.js'
import type { Omitted } from './rereading.js'
import { Omissions, runsOf } from './rereading.js'
import type { SettingsChange, SettingsVersion } from './settings.js'
import { SettingsHistory } from './settings.js'
import { allSinks, discardSinks, drainSinks, startSinks } from './sinks.js'
import type { KeyedSink, Removal } from './sinks.js'
import { Texts } from './texts.js'
import type { UncountedEvent } from './uncounted.js'

/** What became of a request with events. */
export interface EventsAnswer {
  readonly accepted: number
  readonly duplicates: readonly Duplicate[]
  readonly refused: readonly Refusal[]
  /** The offsets of accepted events that some query does not count, because their window was over. */
  readonly late: readonly number[]
  /** Accepted events that a query or a rule does not count, once for each bundle and reason. */
  readonly uncounted: readonly UncountedEvent[]
  /** The first hundred derived events. */
  readonly derived: readonly DerivedEvent[]
  /** How many derived events are `firing`, those beyond the hundred included. */
  readonly fired: number
}

/** A definition in an entry. */
export interface Definition extends Version {
  /** The first entry that matters to it. */
  readonly from: number
}

/** Answers name so many derived events; all of them are in the outbox. */
const answeredMax = 100
/** Sources may be so far apart before their bundles are compared at all. */
const allowanceMsMin = 30_000

/** The state of one partition: a pure function of its log. */
export class Partition {
  readonly name: string
  readonly intake = new Intake()
  readonly outbox: Outbox = new Outbox({
    sinksOf: (channel) =>
      this.sinks.filter(({ sink }) => sink.channel === channel).map(({ key }) => key),
    limitBytes: () => this.settings.current.values.state_bytes_max,
  })
  readonly omissions = new Omissions()
  readonly settings = new SettingsHistory()
  readonly active = new Map<string, Installed>()
  readonly staged = new Map<string, Staged>()
  /** Of all events, whichever bundle takes them: where a new bundle begins to read. */
  readonly marks = new Marks()
  readonly #clock = new Clock()
  appliedIndex = 0
  /** Hashes of the state at the entries that asked for them; not part of it. */
  readonly digests = new Map<number, string>()
  /** How far the oldest event of the last entry with events was behind the watermark; not part of the state. */
  latenessMs = 0
  #texts = new Texts()
  #derived: DerivedEvent[] = []
  #fired = 0

  constructor(name: string) {
    this.name = name
  }

  /** The budget that the bundles in force share. */
  get budget(): Budget {
    const { settings, active } = this
    return {
      get limitBytes() {
        return settings.current.values.state_bytes_max
      },
      accounts: () => [...active.values()].map(({ pipeline }) => pipeline.memory),
    }
  }

  get usedBytes(): number {
    return this.budget.accounts().reduce((total, { bytes }) => total + bytes, 0)
  }

  /** Whether time alone may make it say something, so that ticks are needed. */
  get waiting(): boolean {
    return [...this.active.values()].some(({ pipeline }) => pipeline.waiting)
  }

  get sinks(): KeyedSink[] {
    const bundles = [...this.active.values()].map(({ bundle }) => bundle)
    return allSinks(bundles, this.outbox)
  }

  /** No event up to this time changes a window any more; Infinity while no bundle has taken an event. */
  get horizon(): number {
    return this.#horizonBy(({ clock, bundle }) =>
      bundle.dialect.legacy ? clock.watermarkAt(this.intake.leaderMs) : clock.watermark,
    )
  }

  get stall(): Stall | null {
    const allowances = [...this.active.values()].map(
      ({ bundle: { time }, pipeline }) =>
        Math.max(time.latenessMs, time.guardMs) + pipeline.correctionMs,
    )
    const reached = [...this.active.values()].map(({ pipeline }) =>
      pipeline.clock.watermarkAt(this.intake.leaderMs),
    )
    const horizon = this.#horizonBy(({ clock }) => clock.watermarkAt(this.intake.leaderMs))
    return stallOf(horizon, Math.max(...reached), Math.max(allowanceMsMin, ...allowances))
  }

  /** Applies an entry and answers whoever proposed it.
   *  @throws CeptraError for what is refused; the state is then as before. */
  apply(entry: Entry, index: number): unknown {
    if (entry.kind === 'reset') this.#resetLeaderTime(entry)
    const leaderMs = this.intake.clock(entry.leaderMs)
    this.appliedIndex = index
    if (entry.kind === 'events') return this.#events(entry, index)
    this.#shadow(entry, index)
    for (const installed of this.active.values()) installed.apply(entry, [], leaderMs)
    const answer = this.#dispatch({ ...entry, kind: entry.kind, leaderMs }, index)
    this.outbox.trim()
    return answer
  }

  /** Lets a staged version read an entry that was applied before.
   *  @returns whether it has read all of them. */
  replay(name: string, entry: Entry, index: number): boolean {
    const staged = this.staged.get(name)
    if (staged === undefined || staged.live) return true
    staged.apply(entry, index)
    staged.live = index >= this.appliedIndex
    return staged.live
  }

  /** The first entry with events of the newest stretch of time. */
  startOfLast(durationMs: number, bundle = ''): number {
    const { newest } = this.#clock
    // A stray event, or another bundle's feed, may be far ahead of this bundle.
    const watermark = this.active.get(bundle)?.pipeline.clock.save().watermark ?? newest
    return (
      this.marks.before(Math.min(newest, watermark) - durationMs, newest)?.index ??
      this.appliedIndex + 1
    )
  }

  /** The alerts that go on, each as the event that told of it. */
  ongoing(): Omit<Derived, 'sequence'>[] {
    return [...this.active.values()].flatMap(({ bundle, pipeline }) =>
      pipeline.ongoing().map((firing) => describe(this.name, bundle, firing)),
    )
  }

  /** The text of the version that made a derived event, in force or not. */
  textOf(derived: Derived): string | undefined {
    return this.#texts.of(derived)
  }

  save(): PartitionState {
    return {
      appliedIndex: this.appliedIndex,
      texts: this.#texts.save(),
      clock: this.#clock.save(),
      marks: this.marks.save(),
      intake: this.intake.save(),
      outbox: this.outbox.save(),
      omitted: this.omissions.since(0),
      settings: this.settings.save(),
      active: [...this.active.values()].map((installed) => installed.save()),
      staged: [...this.staged.values()].map((staged) => staged.save()),
    }
  }

  load(state: PartitionState): void {
    const { intake, outbox, active, staged } = state
    this.appliedIndex = state.appliedIndex
    this.#texts = new Texts(state.texts)
    this.#clock.load(state.clock)
    this.marks.load(state.marks)
    this.intake.load(intake)
    this.outbox.load(outbox)
    Object.assign(this.omissions, state.omitted)
    this.settings.load(state.settings)
    this.intake.dedup.limits = this.settings.current.values
    this.active.clear()
    for (const saved of active) this.#install(saved).load(saved)
    this.staged.clear()
    for (const saved of staged) {
      const version = new Staged(
        this.name,
        { ...saved.installed, from: saved.from, limitBytes: saved.limitBytes ?? 0 },
        this.omissions.since(saved.next),
      )
      version.load(saved)

      this.staged.set(version.installed.bundle.name, version)
    }
  }

  #horizonBy(watermarkOf: (pipeline: Pipeline) => number): number {
    const frontiers = [...this.active.values()].map(({ pipeline }) => ({
      watermark: watermarkOf(pipeline),
      correctionMs: pipeline.correctionMs,
    }))
    return horizonOf(frontiers.filter(({ watermark }) => watermark > -Infinity))
  }

  #resetLeaderTime({ leaderMs }: Entry): void {
    this.intake.resetClock(leaderMs)
    this.#clock.load(unsetClock)
  }

  /** Hands an entry to the staged versions that have read all before it. */
  #shadow(entry: Entry, index: number): void {
    for (const version of this.staged.values()) if (version.live) version.apply(entry, index)
  }

  #dispatch(entry: Entry & { kind: Exclude<Entry['kind'], 'events'> }, index: number): unknown {
    const { kind, body, leaderMs } = entry
    switch (kind) {
      case 'tick':
        this.#derived = []
        return null
      case 'reset':
        if (body === '') return { bundles: [...this.active.keys()] }
        if (this.active.has(body)) return { bundles: [body] }
        throw new CeptraError(
          'ERR_BUNDLE_UNKNOWN',
          `there is no bundle ${body}; \`ceptra status\` lists them`,
        )
      case 'define':
        return this.#define(JSON.parse(body) as Definition, index)
      case 'activate':
        return this.#activate(body)
      case 'abort':
        return this.staged.delete(body)
      case 'settings': {
        const version = this.settings.apply(JSON.parse(body) as SettingsChange, leaderMs)
        this.intake.dedup.limits = version.values
        return version
      }
      case 'freeze':
      case 'thaw':
        this.intake.follow(entry, index)
        return this.intake.frozen
      case 'delivered':
        this.outbox.acknowledge(JSON.parse(body) as Receipt[])
        return null
      case 'remove':
        return this.#remove(JSON.parse(body) as Removal, index)
      case 'digest':
        return { index }
    }
  }

  #events(entry: Entry, index: number): EventsAnswer {
    const { events, duplicates, refused } = this.intake.take(entry, index)
    const runs = runsOf(index, events, events.length + duplicates.length + refused.length)
    this.omissions.note(runs)
    for (const { reader } of this.staged.values()) reader.omit(runs)
    this.#shadow(entry, index)
    this.latenessMs = 0
    this.#derived = []
    this.#fired = 0
    for (const { time } of events) {
      this.marks.note(time, index, this.#clock)
      this.#clock.observe(time, this.intake.leaderMs)
      this.latenessMs = Math.max(this.latenessMs, this.#clock.watermark - time)
    }
    const uncounted = [...this.active.values()].flatMap((installed) =>
      installed.apply(entry, events, this.intake.leaderMs),
    )
    const late = new Set(
      uncounted.flatMap(({ reason, offset }) => (reason === 'late' ? offset : [])),
    )
    // A sender that is behind the others is not late if the bundles wait for it.
    const isPerSender =
      this.active.size > 0 && [...this.active.values()].every(({ version }) => version.fleet)
    if (isPerSender && late.size === 0) this.latenessMs = 0
    this.intake.dedup.expire(this.intake.leaderMs, this.horizon)
    const said = { derived: this.#derived, fired: this.#fired }
    return { accepted: events.length, duplicates, refused, late: [...late], uncounted, ...said }
  }

  #define(definition: Definition, index: number): unknown {
    const { text, from } = definition
    const bundle = compileVersion(definition)
    const { name, version } = bundle
    const inForce = this.active.get(name)?.bundle.version ?? 0
    assertNewer(bundle, inForce)
    this.#texts.add(name, version, text)
    const othersBytes = this.usedBytes - (this.active.get(name)?.pipeline.memory.bytes ?? 0)
    const bundleCount = new Set([...this.active.keys(), name]).size
    const minimumBytes = definition.runs
      ? minimumShareOf(this.budget.limitBytes, bundleCount)
      : -Infinity
    const limitBytes = Math.max(this.budget.limitBytes - othersBytes, minimumBytes)
    const staged = new Staged(
      this.name,
      { ...definition, from: Math.min(from, index + 1), limitBytes },
      this.omissions.since(from),
    )
    staged.live = staged.from > index
    this.staged.set(name, staged)
    return null
  }

  /** The staged version takes over with what it knows. Alerts that both have go on silently; the difference is told.
   *  @param wanted the id of the version, or the name of the bundle for whichever version waits. */
  #activate(wanted: string): null {
    const [name = ''] = wanted.split('@')
    const staged = this.staged.get(name)
    if (staged === undefined || ![name, bundleId(staged.installed.bundle)].includes(wanted)) {
      throw new CeptraError('ERR_BUNDLE_UNKNOWN', `no version of ${name} waits; define one first`)
    }
    if (!staged.live) throw new Error(`${name} is activated before it has read the log`)
    this.#derived = []
    const before = this.active.get(name)?.pipeline
    const { bundle, pipeline } = staged.installed
    const moves =
      before !== undefined && bundle.dialect.edits === true
        ? new ChannelMoves(this.outbox, { before: before.bundle, after: bundle, sinks: this.sinks })
        : undefined
    startSinks(this.outbox, bundle, { before: before?.bundle, isGated: !bundle.dialect.legacy })
    if (before !== undefined && pipeline instanceof OrderedPipeline)
      pipeline.succeed(before, staged.from)
    const saved = staged.installed.save()
    const installed = this.#install(saved)
    installed.load(saved)
    this.staged.delete(name)
    const { sequence } = this.outbox
    this.#emitDifference(before, installed.pipeline)
    moves?.finish(this.sinks, this.outbox.after(sequence, { limit: Infinity }))
    return null
  }

  /** Begins the alerts that only the new version has, and ends those that only the former one has. */
  #emitDifference(before: Pipeline | undefined, after: Pipeline): void {
    const { name, dialect } = after.bundle
    const keyOf = ({ bundle }: Pipeline, firing: Firing): string =>
      dialect.edits === true
        ? `${firing.rule.channel}\0${identityOf(describe(this.name, bundle, firing))}`
        : alertKey(firing)
    const onlyIn = (own: Pipeline, other: Pipeline | undefined): Firing[] => {
      const shared = new Set(other?.ongoing().map((firing) => keyOf(other, firing)))
      return own.ongoing().filter((firing) => !shared.has(keyOf(own, firing)))
    }
    for (const firing of onlyIn(after, before))
      this.#emit(after.bundle, { ...firing, id: this.#texts.freshId(name, firing.id) })
    if (before !== undefined) this.#endAlerts(before, onlyIn(before, after), after.bundle)
  }

  /** Resolves the alerts of a bundle and frees its state. Its sinks stay until they have everything. */
  #remove({ name, discard }: Removal, index: number): null {
    const installed = this.active.get(name)
    this.staged.delete(name)
    if (installed !== undefined) {
      this.#endAlerts(
        installed.pipeline,
        installed.pipeline.ongoing(),
        installed.bundle,
        `removed at ${index}`,
      )
      this.active.delete(name)
      drainSinks(this.outbox, installed.bundle)
      this.#texts.retire(name, this.outbox.sequence)
    }
    if (discard) discardSinks(this.outbox, name)
    return null
  }

  /** Ends the alerts of a version that its successor does not have, under the labels that they were told with. */
  #endAlerts(
    before: Pipeline,
    alerts: readonly Firing[],
    { version }: Bundle,
    cause = 'ended by',
  ): void {
    for (const firing of alerts) {
      // An alert is told once and ended once, so its end needs an id of its own.
      const id = this.#texts.freshId(before.bundle.name, derivedId([firing.id, cause, version]))
      const time = Math.max(firing.time, before.clock.watermark)
      this.#emit({ ...before.bundle, version }, { ...firing, id, time, status: 'resolved' })
    }
  }

  #install(version: Version): Installed {
    const installed: Installed = new Installed(this.name, version, {
      budget: this.budget,
      emit: (firing) => {
        this.#emit(installed.bundle, firing)
      },
    })
    this.active.set(installed.bundle.name, installed)
    return installed
  }

  #emit(bundle: Bundle, firing: Firing): void {
    const derived = this.outbox.add(describe(this.name, bundle, firing))
    if (firing.status === 'firing') this.#fired++
    if (this.#derived.length < answeredMax) this.#derived.push(derived.event)
  }
}

/** A partition as plain data. */
export interface PartitionState {
  readonly appliedIndex: number
  readonly texts: readonly (readonly [string, string])[]
  readonly clock: ClockState
  readonly marks: readonly (readonly [number, Mark])[]
  readonly intake: IntakeState
  readonly outbox: OutboxState
  readonly omitted: Omitted
  readonly settings: readonly SettingsVersion[]
  readonly active: readonly InstalledState[]
  readonly staged: readonly StagedState[]
}

/** @param inForce 0 when no version is. @throws ERR_BUNDLE_VERSION */
export function assertNewer({ name, version }: Bundle, inForce: number): void {
  if (version > inForce) return
  const message = `version ${inForce} of ${name} is in force; give the new one a higher def_version`
  throw new CeptraError('ERR_BUNDLE_VERSION', message)
}

/** Identifies an alert for a version without the flag `edits`. */
const alertKey = ({ rule, lane, labels }: Firing): string =>
  `${rule.name}\0${lane}\0${JSON.stringify(labels ?? {})}`
