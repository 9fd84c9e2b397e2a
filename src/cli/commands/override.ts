import type { Command } from 'commander'
import { describeScope } from '../../base/override-scope.js'
import type { ClusterAdministration } from '../../client.js'
import { formatOverrideValue, overrideNames } from '../../config/overridable.js'
import { formatDuration } from '../../config/units.js'
import type { CommandContext } from '../context.js'
import type { ClientFlags } from '../flags.js'
import { addClientFlags, readDuration } from '../flags.js'
import { formatAge } from '../quantities.js'
import type { Done } from './nodes.js'
import { administer } from './nodes.js'

interface ScopeFlags extends ClientFlags {
  readonly node?: string
}

interface SetFlags extends ScopeFlags {
  readonly for: number
  readonly reason: string
}

interface Scope {
  readonly node: string | undefined
  readonly partition: string | undefined
}

/** `clustor override`: run-time settings that change without a restart, and expire. */
export function addOverride(program: Command, context: CommandContext): void {
  const override = program
    .command('override')
    .description('change run-time settings without a restart')
  const scoped = (name: string, description: string): Command => {
    const command = addClientFlags(override.command(name).description(description), context)
    const partition = command.options.find(({ long }) => long === '--partition')
    // Neither the usual default nor CLUSTOR_PARTITION may narrow an override unnoticed.
    Object.assign(partition?.default(undefined) ?? {}, { description: 'only for this partition' })
    return command
      .setOptionValue('partition', undefined)
      .option('--node <name>', 'only on this node')
      .argument('<name>', overrideNames.join(', '))
  }
  scoped('set', 'override a setting for the cluster, a node or a partition')
    .argument('<value>', 'as in a configuration file')
    .requiredOption('--for <duration>', 'time until it expires, at most 30d', readDuration)
    .requiredOption('--reason <text>', 'recorded with the override')
    .action((name: string, value: string, flags: SetFlags) =>
      administer(flags, context, (cluster) => set(cluster, name, value, flags)),
    )
  addClientFlags(override.command('list').description('show the overrides'), context).action(
    (flags: ClientFlags) => administer(flags, context, list),
  )
  scoped('clear', 'end an override before it expires').action((name: string, flags: ScopeFlags) =>
    administer(flags, context, async (cluster) => {
      const scope = scopeOf(flags)
      await cluster.clearOverride({ name, ...scope, timeoutMs: flags.timeout })
      return {
        line: `cleared the override of ${name} ${describeScope(scope)}`,
        json: { name, ...scope },
      }
    }),
  )
}

async function set(
  cluster: ClusterAdministration,
  name: string,
  value: string,
  flags: SetFlags,
): Promise<Done> {
  const scope = scopeOf(flags)
  const request = { name, value, ...scope, forMs: flags.for, reason: flags.reason }
  await cluster.setOverride({ ...request, timeoutMs: flags.timeout })
  const line = `${name} is ${value} ${describeScope(scope)}; the override expires in ${formatDuration(flags.for)}`
  return { line, json: request }
}

async function list(cluster: ClusterAdministration): Promise<Done> {
  const overrides = await cluster.overrides()
  if (overrides.length === 0) return { line: 'no overrides', json: { overrides } }
  const rows = overrides.map(({ name, value, node, partition, untilMs, author, reason }) => [
    name,
    formatOverrideValue(name, value),
    node ?? 'all',
    partition ?? 'all',
    untilMs === null ? 'on restart' : `in ${formatAge(Math.max(0, untilMs - Date.now()))}`,
    author,
    reason,
  ])
  const head = ['name', 'value', 'node', 'partition', 'expires', 'author', 'reason']
  return { table: { head, rows }, json: { overrides } }
}

const scopeOf = ({ node, partition }: ScopeFlags): Scope => ({ node, partition })
