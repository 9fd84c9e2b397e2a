/** Replaces diverged replicas with the state of another one (docs/explanation/divergence.md). */
import { setTimeout as pause } from 'node:timers/promises'

import { ClustorError } from '../../base/errors.js'
import type { Comparison } from '../../control-plane/comparison.js'
import type { Replica } from '../../replica/replica.js'
import { readText } from '../../transport/wire/control-codec.js'
import type { ControlMap } from '../../transport/wire/control-codec.js'
import type { PartitionHost } from '../partitions/partition-host.js'
import type { PeerHandlers } from '../common/peer-calls.js'
import type { SettledComparison } from './comparisons.js'

/** The steps of a rebuild, which other nodes carry out. */
export interface RebuildSteps {
  readonly timeoutMs: number
  compare(chosen?: string): Promise<SettledComparison>
  /** Makes a node the leader. */
  lead(node: string): Promise<unknown>
  call(node: string, request: ControlMap): Promise<ControlMap>
}

const lookMs = 100
const promotionMsMax = 10_000
const comparisonsMax = 5

/** Rebuilds one replica at a time, so that the partition keeps its majority.
 *  @param source the node whose state is kept; by default one of the majority.
 *  @throws ERR_INVALID_ARGUMENT without a majority or a source; ERR_UNAVAILABLE if too few voters answer; ERR_REPLICAS_DIFFER if they still differ afterwards. */
export async function rebuildReplicas(
  steps: RebuildSteps,
  source: string | undefined,
): Promise<{ readonly source: string | null; readonly rebuilt: readonly string[] }> {
  const { comparison: before, settlement } = await steps.compare(source)
  const { partition } = before
  if (settlement === 'undecided') {
    chooseSource({ ...before, majority: [] }, source)
    const message = `${partition} could not record the choice; thaw it if it is frozen, and repeat the command`
    throw new ClustorError('ERR_UNAVAILABLE', message, { fields: { partition } })
  }
  if (source === undefined && before.differing.length === 0) return { source: null, rebuilt: [] }
  if (settlement !== 'manual') return untilReplaced(steps, before, source ?? settlement.source)
  const kept = chooseSource(before, source)
  const rebuilt = differingFrom(before, kept)
  for (const node of rebuilt) assertMajorityWithout(before, node)
  let after = before
  for (const [position, node] of rebuilt.entries()) {
    await steps.lead(kept)
    await steps.call(kept, { call: 'offer-snapshot', partition })
    await steps.call(node, { call: 'rebuild', partition })
    // A comparison goes through the log, so the next replica then knows that this one votes again.
    after = await compareAll(steps, [kept, ...rebuilt.slice(0, position + 1)])
  }
  if (after.differing.length === 0) return { source: kept, rebuilt }
  const message = `${rebuilt.join(', ')} got the state of ${kept}, but ${partition} differs again on ${after.differing.join(', ')}. Deploy a deterministic state machine, or one with a stateDigest if its snapshots are not canonical, and rebuild again`
  throw new ClustorError('ERR_REPLICAS_DIFFER', message, { fields: { partition } })
}

/** After a verdict, the partition replaces the outvoted replicas itself. */
async function untilReplaced(
  steps: RebuildSteps,
  before: Comparison,
  source: string,
): ReturnType<typeof rebuildReplicas> {
  const { partition } = before
  chooseSource(before, source)
  const rebuilt = differingFrom(before, source)
  const startMs = performance.now()
  for (let { replicas } = before; performance.now() - startMs < steps.timeoutMs;) {
    const digestOf = (name: string): unknown =>
      replicas.find(({ node }) => node === name)?.digest ?? name
    if (rebuilt.every((node) => digestOf(node) === digestOf(source))) return { source, rebuilt }
    await pause(lookMs + (performance.now() - startMs) / 2)
    replicas = (await steps.compare()).comparison.replicas
  }
  const message = `${partition} still differs on ${rebuilt.join(' or ')}; clustor why shows the cause`
  throw new ClustorError('ERR_TIMEOUT', message, { outcome: 'unknown', fields: { partition } })
}

/** A replica that has just been rebuilt may still be installing its snapshot. */
async function compareAll(steps: RebuildSteps, nodes: readonly string[]): Promise<Comparison> {
  for (let count = 1; ; count++) {
    const { comparison } = await steps.compare()
    const missing = comparison.replicas.find(
      ({ node, problem }) => nodes.includes(node) && problem !== null,
    )
    if (missing === undefined) return comparison
    if (count === comparisonsMax) {
      const message = `the replicas were rebuilt, but ${missing.node} could not be compared: ${missing.problem}`
      throw new ClustorError('ERR_TIMEOUT', message, { outcome: 'unknown' })
    }
    await pause(count * lookMs)
  }
}

function chooseSource({ partition, replicas, majority }: Comparison, source?: string): string {
  const candidates = replicas
    .filter(({ digest, isVoter }) => digest !== null && isVoter)
    .map(({ node }) => node)
  const chosen = source ?? candidates.find((node) => majority.includes(node))
  if (chosen !== undefined && candidates.includes(chosen)) return chosen
  const cause =
    source === undefined
      ? `no state of ${partition} has a majority`
      : `${source} is not a voter of ${partition} that could be compared`
  const message = `${cause}; name the source whose state is to be kept: ${candidates.join(', ') || 'there is none'}`
  throw new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { partition } })
}

/** A replica stops voting as soon as its rebuild begins, and only a majority of the others can complete it. */
function assertMajorityWithout({ partition, replicas }: Comparison, rebuilt: string): void {
  const voters = replicas.filter(({ isVoter }) => isVoter)
  const others = voters.filter(({ node }) => node !== rebuilt)
  const missing = others.filter(({ problem }) => problem !== null)
  if (others.length - missing.length > voters.length / 2) return
  const remedy =
    missing.length === 0
      ? 'Add a voter first'
      : `Bring back ${missing.map(({ node, problem }) => `${node} (${problem})`).join(', ')} first`
  const message = `${partition} would have no majority while ${rebuilt} is rebuilt, so nothing was changed. ${remedy}`
  throw new ClustorError('ERR_UNAVAILABLE', message, { fields: { partition } })
}

function differingFrom({ replicas }: Comparison, source: string): string[] {
  const wanted = replicas.find(({ node }) => node === source)?.digest
  return replicas
    .filter(({ digest }) => digest !== null && digest !== wanted)
    .map(({ node }) => node)
}

/** What a node does for a rebuild. */
export function rebuildHandlers(host: PartitionHost, signal: AbortSignal): PeerHandlers {
  const replicaOf = (request: ControlMap): Promise<Replica> =>
    host.whenOpen(readText(request, 'partition'))
  return {
    'offer-snapshot': async (request) => {
      const replica = await replicaOf(request)
      assertRestorable(replica)
      await replica.offerOnlySnapshot().catch(unlessUnsupported)
      return {}
    },
    rebuild: async (request) => {
      const replica = await replicaOf(request)
      // The copy that is set aside then holds the diverged state itself, which a replay might not give again.
      await replica.snapshot().catch(unlessUnsupported)
      const wasVoter = isVoter(replica)
      host.replace(replica.name)
      const isDone = (): boolean => host.supervisor.get(replica.name)?.repair?.row.state === 'done'
      while (!isDone()) await pause(lookMs, undefined, { signal })
      // It is filled as a learner, and promoted afterwards, unless a spare node has taken its vote.
      const endMs = performance.now() + promotionMsMax
      while (wasVoter && !isVoter(await replicaOf(request)) && performance.now() < endMs)
        await pause(lookMs, undefined, { signal })
      return {}
    },
  }
}

function isVoter(replica: Replica): boolean {
  const { configuration, replica: id } = replica.status()
  return configuration.incoming.includes(id)
}

/** A machine with files of its own may take snapshots without `restore`. Its log is then compacted, and an empty replica cannot start. */
function assertRestorable(replica: Replica): void {
  const { value: cannotRestore } = replica.readLocal(
    (machine) =>
      machine.snapshot !== undefined &&
      machine.durableIndex !== undefined &&
      machine.restore === undefined,
  )
  if (!cannotRestore) return
  const message = `the state machine of ${replica.name} has no method restore, so no replica was rebuilt; deploy one that has`
  throw new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { partition: replica.name } })
}

/** A machine without snapshots is rebuilt from the log. */
function unlessUnsupported(error: unknown): void {
  if (!(error instanceof ClustorError && error.code === 'ERR_SNAPSHOT_UNSUPPORTED')) throw error
}
