import type { Command } from 'commander'
import { Option } from 'commander'
import { jsonLine } from '../../base/json-line.js'
import type { KeyChange, KeyRange, KeyValueClient, WatchPosition } from '../../client.js'
import { connect } from '../connect.js'
import type { CommandContext } from '../context.js'
import type { ClientFlags } from '../flags.js'
import { addClientFlags, readCount, readPositive } from '../flags.js'
import { valueFields } from '../value-fields.js'

interface WatchFlags extends ClientFlags {
  readonly after?: number
  readonly list?: true
  readonly exact?: true
  readonly limit?: number
}

/** `clustor watch [PREFIX]`: prints the changes of keys as they happen. */
export function addWatch(program: Command, context: CommandContext): void {
  const command = program
    .command('watch')
    .description('print the changes of keys until Ctrl-C')
    .argument('[prefix]', 'only keys with this prefix', '')
    .option('--exact', 'watch only the key that equals the prefix')
    .option('--after <version>', 'begin after this version (default: now)', readCount)
    .addOption(new Option('--list', 'print the current keys first').conflicts('after'))
    .option('--limit <count>', 'exit after this many changes', readPositive)
  addClientFlags(command, context).action(async (prefix: string, flags: WatchFlags) => {
    await using client = await connect(flags, context)
    const range = flags.exact ? { from: prefix, to: `${prefix}\0` } : { prefix }
    try {
      await watch(client.keyValue(flags.partition), range, flags, context)
    } catch (error) {
      // Ctrl-C and a closed reader are how a watch ends.
      if (!context.signal.aborted) throw error
    }
  })
}

async function watch(
  store: KeyValueClient,
  range: KeyRange,
  flags: WatchFlags,
  context: CommandContext,
): Promise<void> {
  const { signal, output } = context
  const after = flags.list ? await printRows(store, range, flags, context) : flags.after
  using changes = store.watch(range, { after, signal, timeoutMs: flags.timeout })
  await changes.ready
  if (after === undefined) output.note(`watching after version ${changes.version ?? 0}`)
  let printed = 0
  for await (const change of changes) {
    await output.record(...fieldsOf(change, flags))
    printed += 1
    if (printed === flags.limit) break
  }
}

async function printRows(
  store: KeyValueClient,
  range: KeyRange,
  flags: WatchFlags,
  { signal, output }: CommandContext,
): Promise<WatchPosition> {
  const listing = await store.list(range, { signal })
  for (const row of listing.rows) {
    await output.record(...fieldsOf({ type: 'put', ...row }, flags))
  }
  return listing
}

function fieldsOf(
  { type, key, value, version }: Omit<KeyChange, 'isLast'>,
  { json }: WatchFlags,
): (string | Uint8Array)[] {
  if (json) return [jsonLine({ type, key, version, ...(value && valueFields(value)) })]
  return [String(version), type, key, ...(value === null ? [] : [value])]
}
