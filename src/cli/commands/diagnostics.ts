import { writeFile } from 'node:fs/promises'
import type { Command } from 'commander'
import type { CommandContext } from '../context.js'
import { askEachNode } from '../each-node.js'
import type { ClientFlags } from '../flags.js'
import { addClientFlags } from '../flags.js'

interface ExportFlags extends ClientFlags {
  readonly out?: string
}

/** `clustor diagnostics`: what to send to those who are to help. */
export function addDiagnostics(program: Command, context: CommandContext): void {
  const diagnostics = program
    .command('diagnostics')
    .description('collect information for a bug report')
  addClientFlags(
    diagnostics
      .command('export')
      .description('write status, options, reasons and metrics of every node; no data, no keys')
      .option('--out <file>', 'output file (default: clustor-diagnostics-TIME.json)'),
    context,
  ).action((flags: ExportFlags) => exportAll(flags, context))
}

async function exportAll(flags: ExportFlags, context: CommandContext): Promise<void> {
  const operation = { operation: 'diagnostics' }
  const nodes = await askEachNode<unknown>(operation, { ...flags, partition: null }, context)
  const told = nodes.map((each) =>
    'error' in each
      ? { endpoint: each.endpoint, error: { code: each.error.code, message: each.error.message } }
      : each,
  )
  const time = new Date().toISOString().slice(0, 19).replaceAll(':', '')
  const file = flags.out ?? `clustor-diagnostics-${time}.json`
  await writeFile(file, `${JSON.stringify({ nodes: told }, null, 2)}\n`, { mode: 0o600 })
  const answered = nodes.filter((each) => 'answer' in each).length
  if (flags.json) context.output.json({ file, nodes: nodes.length, answered })
  else context.output.line(`wrote ${file}: ${answered} of ${nodes.length} nodes answered`)
}
