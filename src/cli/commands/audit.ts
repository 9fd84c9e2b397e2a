import type { Command } from 'commander'
import type { AuditRecord } from '../../security.js'
import { auditFileIn, readAuditLog, verifyAuditLog } from '../../security.js'
import type { CommandContext } from '../context.js'
import { exitCodes } from '../exit-codes.js'
import { readPositive } from '../flags.js'
import { requireDataDirectory } from '../local-node.js'
import { formatTable } from '../tables.js'

interface AuditFlags {
  readonly dataDir?: string
  readonly limit: number
  readonly json?: true
}

/** `clustor audit`: who changed what through a node. It need not run. */
export function addAudit(program: Command, context: CommandContext): void {
  const audit = program.command('audit').description('show and verify the audit log')
  const directory = 'data directory of the node; also CLUSTOR_DATA_DIR'
  audit
    .command('list')
    .description('show the calls that changed something, or were refused')
    .option('--data-dir <directory>', directory)
    .option('--limit <count>', 'number of most recent calls', readPositive, 100)
    .option('--json', 'print one JSON line per call')
    .action(async (flags: AuditFlags) => {
      const records = await readAuditLog(await fileOf(flags, context))
      show(records.slice(-flags.limit), flags, context)
    })
  audit
    .command('verify')
    .description('detect changed or removed lines')
    .option('--data-dir <directory>', directory)
    .option('--json', 'print JSON')
    .action(async (flags: AuditFlags) => {
      const file = await fileOf(flags, context)
      const verification = await verifyAuditLog(file)
      const { lines, brokenAt, head, lostLines } = verification
      if (brokenAt !== null) context.exitCode = exitCodes.failed
      if (flags.json) context.output.json({ file, ...verification })
      else if (brokenAt === null)
        context.output.line(`${lines} lines verified; the last hash is ${head}`)
      else context.output.line(`line ${brokenAt} of ${file} does not follow from the one before`)
      if (!flags.json && lostLines !== undefined)
        context.output.line(
          `lines that could not be written: ${lostLines}; see auditLinesLost in clustor audit list`,
        )
    })
}

const fileOf = async ({ dataDir }: AuditFlags, { environment }: CommandContext): Promise<string> =>
  auditFileIn(await requireDataDirectory(dataDir, environment))

function show(
  records: readonly AuditRecord[],
  { json }: AuditFlags,
  { output }: CommandContext,
): void {
  if (json) {
    for (const record of records) output.json(record)
    return
  }
  const rows = records.map((record) => [
    record.at,
    record.caller,
    record.decision,
    record.call,
    JSON.stringify(record.arguments),
    record.breakGlass?.ticket ?? '',
  ])
  output.line(formatTable(['at', 'caller', '', 'call', 'with', 'ticket'], rows, output))
}
