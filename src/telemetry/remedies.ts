/** The commands that several remedies suggest, with this node's values. */
import path from 'node:path'

import { shellWord } from '../base/shell-word.js'
import type { Facts, SiteFacts } from './facts.js'

export const keysFlag = ({ keysFile }: SiteFacts): string =>
  keysFile === null ? '' : ` --keys ${shellWord(keysFile)}`

const target = (site: SiteFacts, partition: string): string =>
  `${shellWord(path.join(site.dataDir, partition))}${keysFlag(site)}`

export const logCommand = (verb: 'dump' | 'verify', site: SiteFacts, partition: string): string =>
  `clustor log ${verb} ${target(site, partition)}`

/** @param partition absent: all partitions of the node. */
export function forceCommand(site: SiteFacts, partition = ''): string {
  const own = partition === '_control' ? undefined : site.commands?.forceRecovery
  return own ?? `clustor recover force ${target(site, partition)} --yes`
}

/** `n1`, `n1 and n2`, `n1, n2 and n3`; beyond four, the rest is counted. */
export function listOf(names: readonly string[]): string {
  const shown = names.length > 4 ? [...names.slice(0, 3), `${names.length - 3} more`] : names
  return shown.length < 2 ? shown.join('') : `${shown.slice(0, -1).join(', ')} and ${shown.at(-1)}`
}

/** A rounded duration: `45 s`, `12 min`, `3 h`. */
export function formatSpan(ms: number): string {
  const seconds = Math.round(ms / 1_000)
  if (seconds < 120) return `${seconds} s`
  return seconds < 7_200 ? `${Math.round(seconds / 60)} min` : `${Math.round(seconds / 3_600)} h`
}

/** Null unless the node will open that replica again by itself. */
export function reopeningHelp({ node, reopenings = [] }: Facts, name: string): string | null {
  if (!reopenings.some(({ partition, isScheduled }) => partition === name && isScheduled))
    return null
  return `Fix the cause on ${node}. The node reopens the replica every few seconds, so it needs no restart. Delete nothing: this may be the last copy.`
}
