import type { Command } from 'commander'
import { jsonLine } from '../../base/json-line.js'
import { connect } from '../connect.js'
import type { CommandContext } from '../context.js'
import type { ClientFlags } from '../flags.js'
import { addClientFlags, readPositive } from '../flags.js'
import { valueFields } from '../value-fields.js'

interface ScanFlags extends ClientFlags {
  readonly from?: string
  readonly to?: string
  readonly limit?: number
  readonly keys?: true
  readonly values?: true
  readonly count?: true
  readonly local?: true
  readonly consistent?: true
}

interface Row {
  readonly key: string
  readonly value: Uint8Array
  readonly version: number
}

/** `clustor scan [PREFIX]`: lists keys in order. */
export function addScan(program: Command, context: CommandContext): void {
  const command = program
    .command('scan')
    .alias('ls')
    .description('list keys in order, a page at a time')
    .argument('[prefix]', 'only keys with this prefix')
    .option('--from <key>', 'begin at this key')
    .option('--to <key>', 'end before this key')
    .option('--limit <count>', 'maximum number of keys', readPositive)
    .option('--keys', 'print keys only')
    .option('--values', 'print values only, one per line')
    .option('--count', 'print the number of keys')
    .option('--consistent', 'fail unless all keys show one moment, and print its version')
    .option('--local', 'read the state of the first reachable node, which may be stale')
  addClientFlags(command, context).action(async (prefix: string | undefined, flags: ScanFlags) => {
    await using client = await connect(flags, context)
    const range = {
      ...(prefix === undefined ? {} : { prefix }),
      ...(flags.from === undefined ? {} : { from: flags.from }),
      ...(flags.to === undefined ? {} : { to: flags.to }),
    }
    const store = client.keyValue(flags.partition)
    const consistency = flags.local ? 'local' : 'linearizable'
    const settings = { consistency, signal: context.signal } as const
    if (flags.count) {
      const count = await store.count(range, settings)
      if (flags.json) context.output.json({ count })
      else context.output.line(String(count))
      return
    }
    let printed = 0
    const rows = store.scan(range, {
      ...settings,
      limit: flags.limit,
      consistent: flags.consistent,
    })
    for await (const row of rows) {
      await context.output.record(...fieldsOf(row, flags))
      printed += 1
    }
    if (printed === 0) context.output.note('no keys')
    if (flags.consistent) context.output.note(`version ${rows.version ?? 0}`)
  })
}

function fieldsOf({ key, value, version }: Row, flags: ScanFlags): (string | Uint8Array)[] {
  if (flags.json) return [jsonLine({ key, version, ...valueFields(value) })]
  if (flags.keys) return [key]
  return flags.values ? [value] : [key, value]
}
