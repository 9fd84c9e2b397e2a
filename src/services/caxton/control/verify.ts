import path from 'node:path'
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

/** Compares the digests of all nodes after one and the same entry. */
export async function verifyCluster(
  host: Host,
  { deep = false, node }: { deep?: boolean; node?: string },
): Promise<unknown> {
  const { index } = await host.proposals.proposeAlone({ kind: 'digest', at: Date.now() })
  const query = { index: String(index), ...(deep ? { deep: 'yes' } : {}) }
  const { rows, silent } = await host.reports.gather<DigestRow>('digest', query, {
    timeoutMs: timeoutMs + 5_000,
  })
  const agreed = mostFrequent(rows.map(({ digest }) => digest))
  const verified = rows.map((row) => ({ ...row, status: judge(row, agreed) }))
  const shown = verified.filter((row) => node === undefined || row.node === node)
  const missing = silent.filter((entry) => node === undefined || entry.node === node)
  return {
    rows: shown,
    silent: missing,
    sound: missing.length === 0 && shown.length > 0 && shown.every(({ status }) => status === 'OK'),
  }
}

function judge({ digest, disk: found }: DigestRow, agreed: string | undefined): string {
  if (digest !== agreed) return 'CORRUPT'
  return found === 'sound' || found === 'not read' ? 'OK' : 'DAMAGED'
}

function mostFrequent(values: readonly string[]): string | undefined {
  const counts = new Map<string, number>()
  for (const value of values) counts.set(value, (counts.get(value) ?? 0) + 1)
  return [...counts].sort(([, left], [, right]) => right - left)[0]?.[0]
}
