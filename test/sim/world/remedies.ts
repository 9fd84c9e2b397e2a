/** Does what `clustor why` says first, as an operator who trusts it would. */
import type { ReportedReason } from '../../../src/telemetry/ranking.js'
import { rankOf } from '../../../src/telemetry/ranking.js'
import type { WorldNodes } from './nodes.js'

type Remedy = (nodes: WorldNodes, reason: ReportedReason) => Promise<void>

/** The reasons whose remedy is an action. The others say to wait, to check something, or what to do if nodes are lost for good. */
const remedies: Readonly<Partial<Record<string, Remedy>>> = {
  'majority-damaged': runWhileStopped,
  'node-removed': runWhileStopped,
  'replicas-differ': runCommand,
  'snapshot-failed': runCommand,
  'backup-failed': runCommand,
  'no-answer': startExited,
  'node-unresponsive': startExited,
  'node-unreachable': startExited,
  'quorum-lost': startExited,
  'replica-silent': startExited,
}

async function allReasons(nodes: WorldNodes): Promise<ReportedReason[]> {
  const { stdout } = await nodes.command('why', '--json')
  return (JSON.parse(stdout) as { reasons: ReportedReason[] }).reasons
}

/** Nodes cycle through the database formats, with or without a key. An unmet demand for encryption is listed first, but stops nothing. */
const isIntended = ({ code }: ReportedReason): boolean => code === 'database-unencrypted'

/** The current problems of the cluster, the most important first. */
export const askWhy = async (nodes: WorldNodes): Promise<ReportedReason[]> =>
  (await allReasons(nodes)).filter((reason) => rankOf(reason) !== 'note' && !isIntended(reason))

export async function applyRemedy(nodes: WorldNodes, reason: ReportedReason): Promise<void> {
  await remedies[reason.code]?.(nodes, reason)
}

function commandIn({ help }: ReportedReason): string[] {
  const line = /`clustor ([^`]+)`/.exec(help)?.[1]
  if (line === undefined) throw new Error(`the remedy has no command: ${help}`)
  return line.split(' ')
}

async function runCommand(nodes: WorldNodes, reason: ReportedReason): Promise<void> {
  await nodes.command(...commandIn(reason))
}

async function runWhileStopped(nodes: WorldNodes, reason: ReportedReason): Promise<void> {
  await nodes.stop(reason.toldBy)
  await runCommand(nodes, reason)
  nodes.launch(reason.toldBy)
}

function startExited(nodes: WorldNodes): Promise<void> {
  for (const name of nodes.exited) nodes.launch(name)
  return Promise.resolve()
}
