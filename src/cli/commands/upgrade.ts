import { setTimeout as pause } from 'node:timers/promises'
import type { Command } from 'commander'
import type { Client, ClusterAdministration, UpgradeReport } from '../../client.js'
import { ClustorError } from '../../client.js'
import type { CommandContext } from '../context.js'
import type { ClientFlags } from '../flags.js'
import { addClientFlags } from '../flags.js'
import { packageVersion } from '../package-root.js'
import { describeSwitches } from '../switch-pauses.js'
import type { Done } from './nodes.js'
import { administer } from './nodes.js'

interface UpgradeFlags extends ClientFlags {
  readonly to?: string
}

/** How often `next` looks whether a node can be restarted. */
const lookMs = 500
/** A node that was restarted has to catch up. */
const timeoutMs = 60_000

/** `clustor upgrade`: from one version to another, one node after the other, while the cluster works. */
export function addUpgrade(program: Command, context: CommandContext): void {
  const upgrade = program.command('upgrade').description('coordinate a rolling upgrade')
  const add = (name: string, description: string, waitMs?: number): Command =>
    addClientFlags(upgrade.command(name).description(description), context, waitMs)
  add('status', 'show which version every node runs, and what is left to do')
    .option('--to <version>', versionHelp)
    .action((flags: UpgradeFlags) =>
      administer(flags, context, (_cluster, _flags, client) => status(client, flags)),
    )
  add('next', 'wait until a node can be restarted safely, and print its name', timeoutMs)
    .option('--to <version>', versionHelp)
    .action((flags: UpgradeFlags) =>
      administer(flags, context, (cluster) => nextNode(cluster, flags, context)),
    )
  add('finalize', 'open the new feature gates, which rules out a downgrade').action(
    (flags: ClientFlags) =>
      administer(flags, context, (_cluster, _flags, client) => finalize(client, flags, context)),
  )
}

const versionHelp = 'target version (default: the newest among the nodes and this command)'

async function ask(cluster: ClusterAdministration, { to }: UpgradeFlags): Promise<UpgradeReport> {
  const version = packageVersion()
  return cluster.upgrade(to === undefined ? { version } : { to })
}

async function status(client: Client, flags: UpgradeFlags): Promise<Done> {
  const report = await ask(client.cluster, flags)
  const rows = report.nodes.map(({ node, version, isThere, leads }) => [
    node,
    version ?? '-',
    String(leads),
    isThere ? '' : 'no answer',
  ])
  const next = report.next === null ? report.why : restart(report)
  const line = [next, ...(await describeSwitches(client, report))].join('\n')
  return { table: { head: ['node', 'version', 'leads', ''], rows }, line, json: report }
}

async function nextNode(
  cluster: ClusterAdministration,
  flags: UpgradeFlags,
  { output, signal }: CommandContext,
): Promise<Done> {
  const endMs = performance.now() + flags.timeout
  for (let told = ''; ;) {
    const report = await ask(cluster, flags)
    if (report.next !== null) return { line: restart(report), json: report }
    if (report.isDone) return { line: report.why, json: report }
    if (performance.now() > endMs) throw new ClustorError('ERR_TIMEOUT', report.why)
    if (report.why !== told) output.note(report.why)
    told = report.why
    await pause(lookMs, undefined, { signal })
  }
}

async function finalize(
  client: Client,
  flags: ClientFlags,
  { output }: CommandContext,
): Promise<Done> {
  const { cluster } = client
  const { timeout } = flags
  for (const text of await describeSwitches(client, await ask(cluster, flags))) output.note(text)
  const { gates } = await cluster.finalizeUpgrade({ timeoutMs: timeout })
  const line =
    gates.length === 0
      ? 'nothing to finalize: all feature gates that the nodes support are open'
      : `the cluster uses ${gates.join(', ')}; versions without these gates can no longer join`
  const note =
    '\nSQLite files are now converted, one replica at a time. Other programs that read state.db must open it again, and will lag by ten seconds or more; the option databaseFormat = "wal" avoids that'
  return { line: gates.includes('page-store') ? line + note : line, json: { gates } }
}

const restart = ({ next, to, why }: UpgradeReport): string =>
  `restart ${next ?? ''} with version ${to}: ${why}`
