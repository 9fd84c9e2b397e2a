import { setTimeout as pause } from 'node:timers/promises'

import type { Command } from 'commander'
import type { ClusterAdministration, RebalanceReport, RebalanceStep } from '../../client.js'
import type { CommandContext } from '../context.js'
import type { ClientFlags } from '../flags.js'
import { addClientFlags } from '../flags.js'
import type { Output } from '../output.js'
import { administer } from './nodes.js'
import type { Done } from './nodes.js'

interface RebalanceFlags extends ClientFlags {
  readonly dryRun?: true
}

/** Much of the cluster's data may have to be copied. */
const timeoutMs = 3_600_000
const progressMs = 2_000
/** That one line lists. */
const namesMax = 5

/** `clustor rebalance`. */
export function addRebalance(program: Command, context: CommandContext): void {
  const command = program
    .command('rebalance')
    .description('spread replicas and leaders evenly over the nodes')
  addClientFlags(command, context, timeoutMs)
    .option('--dry-run', 'print the plan, and change nothing')
    .action((flags: RebalanceFlags) =>
      administer(flags, context, (cluster) =>
        (flags.dryRun ? preview : rebalance)(cluster, flags, context.output),
      ),
    )
}

async function preview(
  cluster: ClusterAdministration,
  flags: RebalanceFlags,
  output: Output,
): Promise<Done> {
  const plan = await cluster.previewRebalance()
  if (!flags.json) for (const step of plan.steps) output.line(describe(step))
  return summarize(plan, `the plan has ${countsOf(plan.steps)}; nothing was changed`)
}

async function rebalance(
  cluster: ClusterAdministration,
  flags: RebalanceFlags,
  output: Output,
): Promise<Done> {
  const ended = new AbortController()
  // The rebalance itself tells what goes wrong.
  sayProgress(cluster, output, ended.signal).catch(() => undefined)
  try {
    const report = await cluster.rebalance({ timeoutMs: flags.timeout })
    return summarize(report, `rebalanced with ${countsOf(report.steps)}`)
  } finally {
    ended.abort()
  }
}

/** Says what is left and what the moves wait for, whenever that changes. */
async function sayProgress(
  cluster: ClusterAdministration,
  output: Output,
  signal: AbortSignal,
): Promise<void> {
  for (let said = '', tookMs = 0; ;) {
    // With thousands of partitions, each look costs the nodes seconds.
    await pause(Math.max(progressMs, 10 * tookMs), undefined, { signal })
    const startMs = performance.now()
    const line = await progressOf(cluster).catch(() => said)
    tookMs = performance.now() - startMs
    if (line !== said && !signal.aborted) output.note(line)
    said = line
  }
}

async function progressOf(cluster: ClusterAdministration): Promise<string> {
  const [{ steps }, rows] = await Promise.all([cluster.previewRebalance(), cluster.partitions()])
  const waits = rows.flatMap(({ partition, waitsFor }) =>
    waitsFor === null ? [] : `${partition}: ${waitsFor}`,
  )
  return [`${countsOf(steps)} left to begin`, ...waits.slice(0, namesMax)].join('; ')
}

const describe = ({ kind, partition, from, to }: RebalanceStep): string =>
  `${kind === 'move' ? 'move a replica' : 'transfer the leadership'} of ${partition} from ${from} to ${to}`

function countsOf(steps: readonly RebalanceStep[]): string {
  const countOf = (kind: RebalanceStep['kind']): string => {
    const count = steps.filter((step) => step.kind === kind).length
    return `${count} ${kind}${count === 1 ? '' : 's'}`
  }
  return `${countOf('move')} and ${countOf('transfer')}`
}

function summarize(report: RebalanceReport, outcome: string): Done {
  const change = (from: number, to: number): string => (from === to ? `${to}` : `${from} -> ${to}`)
  const rows = report.nodes.map(({ node, before, after, obstacle }) => [
    node,
    change(before.replicas, after.replicas),
    change(before.leaders, after.leaders),
    obstacle ?? '',
  ])
  const last = report.steps.length === 0 ? 'there is nothing to move' : outcome
  return {
    table: { head: ['node', 'replicas', 'leaders', ''], rows },
    line: [...skippedLines(report), last].join('\n'),
    json: report,
  }
}

/** One for each reason. */
function skippedLines({ skipped }: RebalanceReport): string[] {
  return [...new Set(skipped.map(({ why }) => why))].map((why) => {
    const names = skipped.filter((each) => each.why === why).map(({ partition }) => partition)
    const more = names.length > namesMax ? ` and ${names.length - namesMax} more` : ''
    const subject = names.length === 1 ? 'it' : 'each'
    return `skipped ${names.slice(0, namesMax).join(', ')}${more}: ${subject} ${why}`
  })
}
