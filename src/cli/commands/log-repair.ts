import { createWriteStream } from 'node:fs'
import { once } from 'node:events'
import { finished } from 'node:stream/promises'
import type { Command } from 'commander'
import { Option } from 'commander'
import { jsonLine } from '../../base/json-line.js'
import { optionTable } from '../../config/options.js'
import type { InspectOptions, RewriteReport, SalvageReport } from '../../log.js'
import { ClustorError, DurableLog, rewriteDirectory, salvageDirectory } from '../../log.js'
import type { SalvagedState } from '../../snapshot.js'
import type { CommandContext } from '../context.js'
import { exitCodes } from '../exit-codes.js'
import { findLogDirectories } from '../log-directories.js'
import type { LogFlags } from '../log-flags.js'
import { addLogFlags, directoryArgument, findOneLog, withKeyFile } from '../log-flags.js'
import { valueFields } from '../value-fields.js'

interface SalvageFlags extends LogFlags {
  readonly out: string
  readonly export?: string
}

interface ReencryptFlags extends LogFlags {
  readonly encoding: (typeof optionTable.encoding.choices)[number]
  readonly merkleLeaves?: true
}

/** `clustor log salvage` and `reencrypt`: make logs anew. */
export function addLogRepair(log: Command, context: CommandContext): void {
  const salvaging = log
    .command('salvage')
    .description('copy the valid prefix of a corrupt log; exit code 1 if entries are lost')
    .argument('<dir>', 'the directory of one damaged log; it is not changed')
    .requiredOption('--out <dir>', 'directory for the new log')
    .option('--export <file>', 'also write its entries there, as NDJSON')
  addLogFlags(salvaging, '').action(async (path: string, flags: SalvageFlags) => {
    await asOwnerOf(flags.out, () =>
      withKeyFile(flags, (options) => salvage(path, flags, options, context)),
    )
  })
  const rewriting = log
    .command('reencrypt')
    .description('rewrite a closed log in place under the active keys')
    .argument('<dir>', directoryArgument)
    .addOption(
      new Option('--encoding <encoding>', 'entry encoding of the rewritten log')
        .choices(optionTable.encoding.choices)
        .default(optionTable.encoding.default),
    )
    .option('--merkle-leaves', 'store a Merkle leaf with each frame')
  addLogFlags(rewriting, ', one line per log').action(
    async (path: string, flags: ReencryptFlags) => {
      if (flags.keys === undefined) {
        throw new ClustorError('ERR_INVALID_ARGUMENT', 'reencrypt needs --keys FILE')
      }
      await asOwnerOf(path, () =>
        withKeyFile(flags, (options) => reencrypt(path, flags, options, context)),
      )
    },
  )
}

/** What root writes gets the owner of the directory, so that the node can still open it. */
async function asOwnerOf(directory: string, work: () => Promise<void>): Promise<void> {
  const { withDirectoryOwner } = await import('../../snapshot.js')
  await withDirectoryOwner(directory, work)
}

async function reencrypt(
  path: string,
  { json, encoding, merkleLeaves }: ReencryptFlags,
  { keys }: InspectOptions,
  { output }: CommandContext,
): Promise<void> {
  for (const directory of await findLogDirectories(path)) {
    output.note(`${directory}: rewriting`)
    const report = await rewriteDirectory(directory, {
      ledgerCodec: 'auto',
      startSmall: true,
      keys,
      encoding,
      merkleLeaves: merkleLeaves === true,
    })
    if (json) output.json({ directory, ...report })
    else output.line(describeRewrite(directory, report))
  }
}

function describeRewrite(directory: string, report: RewriteReport): string {
  const { firstIndex, lastIndex, segmentsBefore, segmentsAfter, firstSegment } = report
  return (
    `${directory}: entries ${firstIndex} to ${lastIndex} are in ${segmentsAfter} segments ` +
    `from ${firstSegment} on (${segmentsBefore} before)`
  )
}

async function salvage(
  path: string,
  { out, export: file, json }: SalvageFlags,
  options: InspectOptions,
  context: CommandContext,
): Promise<void> {
  const from = await findOneLog(path)
  const report = await salvageDirectory(from, out, options)
  if (report.loss !== null) context.exitCode = exitCodes.failed
  if (!json) for (const line of describeSalvage(out, report)) context.output.line(line)
  if (file !== undefined) await exportEntries(out, file, report, options)
  const { salvageState } = await import('../../snapshot.js')
  const state = await salvageState(from, out, report, options)
  if (json) context.output.json({ from, out, ...report, ...state })
  else for (const line of describeState(state, report)) context.output.line(line)
}

function describeState(
  { snapshotIndex, hasMachineFiles }: SalvagedState,
  { firstIndex }: SalvageReport,
): string[] {
  if (snapshotIndex === 0)
    return firstIndex > 1 ? [`no intact snapshot holds the entries before ${firstIndex}`] : []
  const lines = [`kept: the snapshot of all entries up to ${snapshotIndex}`]
  if (hasMachineFiles)
    lines.push(
      "kept: the state machine's files, with the effects of any lost entries that it had applied",
    )
  return lines
}

function describeSalvage(out: string, report: SalvageReport): string[] {
  const { firstIndex, lastIndex, loss, strays, strayEntries } = report
  const lines = [`${out}: entries ${firstIndex} to ${lastIndex}`]
  if (loss === null) return [...lines, 'nothing is lost: the log was intact']
  lines.push(`the log breaks off in segment ${loss.segment} at offset ${loss.offset}: ${loss.why}`)
  if (loss.lastIndex > 0) lines.push(`lost: entries ${loss.firstIndex} to ${loss.lastIndex}`)
  if (strayEntries === 0) return lines
  const ranges = strays.map((stray) => `${stray.firstIndex} to ${stray.lastIndex}`).join(', ')
  return [...lines, `${strayEntries} valid entries after the damage (${ranges}) were not copied`]
}

async function exportEntries(
  directory: string,
  file: string,
  { cluster, partition, replica }: SalvageReport,
  { keys }: InspectOptions,
): Promise<void> {
  const identity = { cluster, partition, replica }
  const { log } = await DurableLog.open({ directory, identity, keys, unsafeFileSystem: true })
  const stream = createWriteStream(file, { flags: 'wx' })
  try {
    for await (const { index, payload } of log.read()) {
      const line = `${jsonLine({ index, ...valueFields(payload) })}\n`
      if (!stream.write(line)) await once(stream, 'drain')
    }
    stream.end()
    await finished(stream)
  } finally {
    stream.destroy()
    await log.close()
  }
}
