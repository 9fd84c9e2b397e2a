import path from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import type { Comparison } from 'clustor/control'
import { verifyDirectory } from 'clustor/log'
import { CaxtonError } from '../base/errors.js'
import type { Host } from '../host/host.js'
import { awaitsRestore } from './restore.js'

interface DigestRow {
  readonly applied: number
  readonly digest: string
  readonly disk: string
}

const timeoutMs = 30_000
/** A node that is behind gives up first, and says so. */
const answerTimeoutMs = timeoutMs + 5_000

/** The digest of this node's state at an entry, once it is applied here; with `deep` its log is read as well. */
export async function ownDigest(
  host: Host,
  { index = '0', deep }: Readonly<Record<string, string | undefined>>,
): Promise<DigestRow> {
  if (awaitsRestore(host))
    throw new CaxtonError('ERR_BEHIND', 503, `${host.id} has a backup to restore first`)
  const digest = await host.digests.at(Number(index), timeoutMs)
  if (digest === null) {
    const { appliedIndex } = host.partition.status()
    throw new CaxtonError('ERR_BEHIND', 503, `${host.id} is at entry ${appliedIndex} only`)
  }
  return {
    applied: Number(index),
    digest,
    disk: deep === undefined ? 'not read' : await disk(host),
  }
}

/** Reads every block of the node's log, while the node goes on. */
async function disk({ directory }: Host): Promise<string> {
  const { verdict } = await verifyDirectory(path.join(directory, 'raft', 'caxton'))
  return verdict === null ? 'sound' : `damaged: ${verdict.message}`
}

/** Compares the states of all nodes. The engine decides which differ, so `why` reports the same nodes. Each node also reports its
 *  digest after a `digest` entry: released versions tell the state of their disk and a pending restore only with it. */
export async function verifyCluster(
  host: Host,
  { deep = false, node }: { deep?: boolean; node?: string },
): Promise<unknown> {
  const { index } = await host.proposals.proposeAlone({ kind: 'digest', at: Date.now() })
  const query = { index: String(index), ...(deep ? { deep: 'yes' } : {}) }
  const [{ rows, silent }, comparison] = await Promise.all([
    host.reports.gather<DigestRow>('digest', query, { timeoutMs: answerTimeoutMs }),
    compareReplicas(host),
  ])
  const differing = differingNodes(rows, comparison)
  const verified = rows.map((row) => ({
    ...row,
    status: differing.includes(row.node) ? 'CORRUPT' : diskStatus(row),
  }))
  const shown = verified.filter((row) => node === undefined || row.node === node)
  const missing = silent.filter((entry) => node === undefined || entry.node === node)
  return {
    rows: shown,
    silent: missing,
    sound: missing.length === 0 && shown.length > 0 && shown.every(({ status }) => status === 'OK'),
  }
}

/** @returns null if the engine cannot compare in time, or while its gate `comparisons` is closed. */
function compareReplicas({ node, partition }: Host): Promise<Comparison | null> {
  const request = { partition: partition.name, timeoutMs: answerTimeoutMs }
  return Promise.race([
    node.cluster.compareReplicas(request).catch(() => null),
    // The timeout of the request does not apply on the leader itself.
    delay(answerTimeoutMs, null, { ref: false }),
  ])
}

/** The engine's result if it covers every node that answered; otherwise the nodes without the most frequent digest. */
function differingNodes(
  rows: readonly (DigestRow & { readonly node: string })[],
  comparison: Comparison | null,
): readonly string[] {
  const compared = comparison?.replicas.filter(({ digest }) => digest !== null) ?? []
  const isCovered = rows.every((row) => compared.some(({ node }) => node === row.node))
  if (comparison !== null && isCovered) return comparison.differing
  const agreed = mostFrequent(rows.map(({ digest }) => digest))
  return rows.filter(({ digest }) => digest !== agreed).map(({ node }) => node)
}

const diskStatus = ({ disk: found }: DigestRow): string =>
  found === 'sound' || found === 'not read' ? 'OK' : 'DAMAGED'

function mostFrequent(values: readonly string[]): string | undefined {
  const counts = new Map<string, number>()
  for (const value of values) counts.set(value, (counts.get(value) ?? 0) + 1)
  return [...counts].sort(([, left], [, right]) => right - left)[0]?.[0]
}
