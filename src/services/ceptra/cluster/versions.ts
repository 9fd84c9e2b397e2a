import type { Node } from 'clustor'
import { warningsOf } from '../engine/budget.js'
import type { Version } from '../engine/installed.js'
import {
  boundedGate,
  compileVersion,
  editsGate,
  flagsOf,
  fleetGate,
  isolationGate,
  lifecycleGate,
  overlapsGate,
  runsGate,
  scaleGate,
} from '../engine/installed.js'
import { openAlertWarnings } from '../engine/open-alerts.js'
import { overlapWarnings } from '../engine/overlap-warnings.js'
import { assertNewer } from '../engine/partition.js'
import type { Definition } from '../engine/partition.js'
import { CeptraError, hasCode, messageOf } from '../errors.js'
import type { Bundle } from '../language/bundle.js'
import { bundleId } from '../language/bundle.js'
import { splitRulesOf } from '../language/partitioning.js'
import type { PartitionService } from '../partition/partition-service.js'
import type { Partitions } from '../partition/partitions.js'
import { until } from '../waiting.js'
import { runs, stages, warmupWindowMs } from './activations.js'
import type { Peers } from './peers.js'
import type { GateVerdict } from './shadow-gate.js'
import { judgeShadows } from './shadow-gate.js'

/** What became of a definition. */
export interface DefinitionAnswer {
  readonly name: string
  readonly version: number
  /** `staged` while an older version is in force. */
  readonly state: 'active' | 'staged'
  /** The version that was in force; 0 for none. */
  readonly inForce: number
  readonly warnings: readonly string[]
}

/** Where the logs of one node begin, by partition. */
export type LogStarts = Readonly<Record<string, number>>

interface VersionPorts {
  readonly node: Node
  readonly partitions: Partitions
  readonly peers: Peers
}

/** How long a request waits for an activation. */
const activationMs = 60_000
const barrierMs = 24 * 3_600_000

/** Changes the rules of all partitions. A barrier in `_control`, named as the bundle, holds the decision; every step is safe to repeat. */
export class Versions {
  readonly #ports: VersionPorts

  constructor(ports: VersionPorts) {
    this.#ports = ports
  }

  /** Checks a bundle against this cluster. @returns its warnings.
   *  @throws ERR_BUNDLE_INVALID for an option behind a closed gate, and for a rule that contradicts `partition_key`. */
  check(bundle: Bundle): string[] {
    const flags = this.#flags
    if (flags.fleet !== true) assertCompiles({ text: bundle.text, ...flags })
    const splits = this.#ports.partitions.names.length > 1 ? splitRulesOf(bundle) : []
    if (bundle.partitionKey === null || splits.length === 0)
      return [...warningsOf(bundle), ...splits]
    throw new CeptraError('ERR_BUNDLE_INVALID', splits.join('\n'))
  }

  /** Stages a version in every partition, and activates it when it is the first. @throws ERR_BUNDLE_VERSION; as `activate`. */
  async define(bundle: Bundle): Promise<DefinitionAnswer> {
    const { name, version } = bundle
    const warnings = this.check(bundle)
    const id = bundleId(bundle)
    const all = await this.#ports.partitions.caughtUp()
    const inForce = versionInForce(all, name)
    const known = { name, version, inForce, warnings }
    if (all.some((partition) => runs(partition, id))) {
      await this.#complete(name, id)
      return { ...known, state: 'active' }
    }
    assertNewer(bundle, inForce)
    if (all[0] !== undefined) warnings.push(...(await this.#changeWarnings(all[0], bundle)))
    await this.#raise(name, id)
    const starts = await this.#logStarts()
    const lacking = all.filter((partition) => !stages(partition, id))
    const gaps = await Promise.all(
      lacking.map((partition) => this.#stage(partition, bundle, starts)),
    )
    if (inForce === 0) await this.#complete(name, id)
    return {
      ...known,
      warnings: [...warnings, ...gaps.flat()],
      state: inForce === 0 ? 'active' : 'staged',
    }
  }

  /** Resolves when the version that waits is in force in every partition.
   *  @param overrides partitions whose warm-up is not waited for. @throws ERR_BUNDLE_UNKNOWN; ERR_WARMUP after a minute. */
  async activate(
    name: string,
    overrides: readonly string[],
  ): Promise<{ readonly name: string; readonly version: number }> {
    const all = await this.#ports.partitions.caughtUp()
    const { id, version } = stagedVersion(all, name)
    const lacking = all.find((partition) => !stages(partition, id) && !runs(partition, id))
    if (lacking !== undefined) {
      const message = `the definition of ${name} was interrupted before it reached ${lacking.name}: define it again`
      throw new CeptraError('ERR_BUNDLE_UNKNOWN', message)
    }
    await this.#raise(name, id)
    await this.#complete(name, id, overrides)
    return { name, version }
  }

  /** Gives up the version that waits. @throws ERR_BUNDLE_UNKNOWN; ERR_BARRIER when its activation is decided. */
  async abort(name: string): Promise<{ readonly name: string }> {
    const { node, partitions, peers } = this.#ports
    const all = await partitions.caughtUp()
    const barrier = node.control.barriers().find(({ id }) => id === name)
    if (barrier !== undefined && all.some((partition) => runs(partition, barrier.bundle))) {
      throw new CeptraError(
        'ERR_BUNDLE_VERSION',
        `the new version of ${name} is in force in some partition: \`ceptra activate ${name}\` completes that`,
      )
    }
    await node.control.withdrawBarrier(barrier ?? { id: name, bundle: stagedVersion(all, name).id })
    await Promise.all(all.map((partition) => peers.propose(partition, 'abort', name)))
    return { name }
  }

  get #flags(): Omit<Version, 'text'> {
    const { node, partitions } = this.#ports
    const ordered = node.usesGate(lifecycleGate)
    const fleet = ordered && node.usesGate(fleetGate)
    const partitioned = fleet && partitions.names.length > 1
    const isolated = fleet && node.usesGate(isolationGate)
    const runs = isolated && node.usesGate(runsGate)
    const edits = runs && node.usesGate(editsGate)
    const overlaps = edits && node.usesGate(overlapsGate)
    const flags = {
      bounded: node.usesGate(boundedGate),
      ordered,
      fleet,
      partitioned,
      isolated,
      runs,
      edits,
      overlaps,
      scaled: overlaps && node.usesGate(scaleGate),
    }
    return flagsOf((name) => flags[name])
  }

  /** What a new version changes in ways that its author may not expect. */
  async #changeWarnings(partition: PartitionService, bundle: Bundle): Promise<string[]> {
    const compileInForce = async (name: string): Promise<Bundle[]> => {
      const version = await partition.ask('versionInForce', name)
      return version ? [compileVersion(version)] : []
    }
    const [before] = await compileInForce(bundle.name)
    if (before === undefined) return []
    const after = compileVersion({ text: bundle.text, ...this.#flags })
    // Compiling holds up the node's thread, and only a sink can lose the alerts of other bundles.
    const others: Bundle[] = []
    for (const { name } of before.sinks.length > 0 ? partition.view.bundles : [])
      if (name !== bundle.name) others.push(...(await compileInForce(name)))
    return [...openAlertWarnings(before, after, others), ...overlapWarnings(before, after)]
  }

  #raise(id: string, bundle: string): Promise<void> {
    const { node, partitions } = this.#ports
    const limits = { threshold: 1, deadlineMs: Date.now() + barrierMs, windowMs: warmupWindowMs }
    return node.control.raiseBarrier({ id, bundle, partitions: partitions.names, ...limits })
  }

  /** By replica, for the nodes that answer. */
  async #logStarts(): Promise<ReadonlyMap<number, LogStarts>> {
    const { node, peers, partitions } = this.#ports
    const nodes = (await node.cluster.nodes()).filter(({ isConnected }) => isConnected)
    const asked = nodes.map(async ({ node: name, replica }) => {
      if (name === node.nodeId) return [replica, logStartsOf(partitions)] as const
      const url = peers.urlOf(name)
      const starts =
        url === null ? {} : await peers.call<LogStarts>(`${url}/v1/log-starts`).catch(() => ({}))
      return [replica, starts] as const
    })
    return new Map(await Promise.all(asked))
  }

  /** Every replica reads from the same entry, so a majority must have it; the others can take a copy from them.
   *  @returns a warning when that is later than the version's windows reach. */
  async #stage(
    partition: PartitionService,
    bundle: Bundle,
    starts: ReadonlyMap<number, LogStarts>,
  ): Promise<string[]> {
    const { name, status } = partition
    const firsts = status.voters.flatMap((replica) => starts.get(replica)?.[name] ?? [])
    if (firsts.length <= status.voters.length / 2) {
      const message = `${firsts.length} of the ${status.voters.length} voters of ${name} answer HTTP: nodes must reach each other's CEPTRA_ADMIN_BIND`
      throw new CeptraError('ERR_UNREACHABLE', message)
    }
    const wanted = await partition.ask('startOfLast', {
      bundle: bundle.name,
      durationMs: reachMs(bundle),
    })
    const definition: Definition = {
      text: bundle.text,
      from: Math.max(wanted, ...firsts),
      ...this.#flags,
    }
    await this.#ports.peers.propose(partition, 'define', JSON.stringify(definition))
    if (definition.from === wanted) return []
    return [
      `the log of ${name} begins at entry ${definition.from} on some node: the version's windows lack older events`,
    ]
  }

  /** Passes the barrier as soon as it is ready. From then on the leaders do the rest, with this node or without it. */
  async #complete(id: string, bundle: string, overrides: readonly string[] = []): Promise<void> {
    const { node, partitions } = this.#ports
    const barrier = () => node.control.barriers().find((each) => each.bundle === bundle)
    const gate = await this.#gate(bundle, overrides)
    const isActive = (): boolean => partitions.all().every((partition) => runs(partition, bundle))
    await until(async () => {
      const state = barrier()?.state
      if (isActive() || state === 'Passed' || state === undefined) return isActive()
      const { decision } = gate()
      const isForced =
        overrides.length > 0 || partitions.all().some((partition) => runs(partition, bundle))
      if (decision !== 'Ready') return decision === 'RequiresOverride'
      if (state === 'Ready') await node.control.passBarrier({ id, bundle }).catch(ignoreRace)
      else if (isForced) await this.#force(bundle)
      return false
    }, activationMs)
    if (!isActive()) throw notInForce(id, barrier()?.state ?? 'withdrawn', gate())
    const isPassed = (barrier()?.state ?? 'Passed') === 'Passed'
    await (isPassed
      ? node.control.finishBarrier({ id, bundle })
      : node.control.withdrawBarrier({ id, bundle }).catch(ignoreRace))
  }

  /** @returns what the reports say at the time of each call, about the log as it is now. */
  async #gate(bundle: string, overrides: readonly string[]): Promise<() => GateVerdict> {
    const { node, partitions } = this.#ports
    const heads = (await partitions.forReading()).map(({ name, view, status }) => ({
      partition: name,
      headIndex: view.appliedIndex,
      voterCount: status.voters.length,
    }))
    return () => {
      const reports = node.control.warmups().filter((each) => each.bundle === bundle)
      const shadows = heads
        .filter(({ partition }) => !runs(partitions.get(partition), bundle))
        .map((head) => ({
          ...head,
          reports: reports.filter(({ partition }) => partition === head.partition),
        }))
      return judgeShadows(shadows, {
        nowMs: Date.now(),
        graceMs: partitions.settings.warmup_grace_ms,
        overrides,
      })
    }
  }

  /** Goes past the barrier. The state is the same as otherwise, because a replica reads the log before it applies the activation. */
  async #force(bundle: string): Promise<void> {
    const { partitions, peers } = this.#ports
    const waiting = (await partitions.caughtUp()).filter((partition) => stages(partition, bundle))
    await Promise.all(
      waiting.map((partition) => peers.propose(partition, 'activate', bundle).catch(ignoreRace)),
    )
  }
}

export const logStartsOf = ({ open }: Partitions): LogStarts =>
  Object.fromEntries(open.map(({ name, status }) => [name, status.firstIndex]))

/** @throws ERR_BUNDLE_INVALID for an option that a node of an earlier release would refuse. */
function assertCompiles(version: Version): void {
  try {
    compileVersion(version)
  } catch (error) {
    throw new CeptraError('ERR_BUNDLE_INVALID', messageOf(error), { cause: error })
  }
}

function notInForce(name: string, barrier: string, { blocked }: GateVerdict): CeptraError {
  const states = blocked.map(({ partition, state }) => `, ${partition} is ${state}`).join('')
  const message = `${name} is not in force yet: its barrier is ${barrier}${states}; /warmup says how far each node is. \`ceptra activate ${name}\` tries again, with --override PARTITION without waiting for that one`
  return new CeptraError('ERR_WARMUP', message)
}

/** Another replica has reported meanwhile, or another request has done it. */
function ignoreRace(error: unknown): void {
  if (!['ERR_BARRIER', 'ERR_NOT_FOUND', 'ERR_BUNDLE_UNKNOWN'].some((code) => hasCode(error, code)))
    throw error
}

function versionInForce(all: readonly PartitionService[], name: string): number {
  const bundles = all.flatMap(({ view }) => view.bundles).filter((each) => each.name === name)
  return Math.max(0, ...bundles.map(({ version }) => version))
}

function stagedVersion(
  all: readonly PartitionService[],
  name: string,
): { id: string; version: number } {
  const staged = all.flatMap(({ view }) => view.staged).find((each) => each.name === name)
  if (staged !== undefined) return staged
  const inForce = versionInForce(all, name)
  const help = inForce === 0 ? 'define one first' : `version ${inForce} is in force`
  throw new CeptraError('ERR_BUNDLE_UNKNOWN', `no version of ${name} waits; ${help}`)
}

/** How far back the windows, alerts and deadlines of a bundle reach. */
function reachMs({ queries, rules, time }: Bundle): number {
  const windows = queries.map(({ query }) => 2 * query.range.windowMs + query.range.offsetMs)
  const memories = rules.map(
    ({ holdMs, forMs, absentMs, unless, sequence }) =>
      (holdMs ?? 0) + (forMs ?? absentMs ?? 0) + 2 * ((unless ?? sequence)?.withinMs ?? 0),
  )
  return time.latenessMs + Math.max(0, ...windows) + Math.max(0, ...memories)
}
