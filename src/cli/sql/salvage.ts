/** `clustor sql salvage`: exports what is readable of a stopped node's damaged database, and names the rest. */
import { constants } from 'node:fs'
import { copyFile, mkdtemp, open, rename, rm } from 'node:fs/promises'
import path from 'node:path'

import { ClustorError, messageOf } from '../../base/errors.js'
import { readPartitionName } from '../../config/settings.js'
import { fillLostPages, salvagePages } from '../../node/recovery/salvage-pages.js'
import type { SalvagedPages } from '../../node/recovery/salvage-pages.js'
import { readApplicationConfig } from '../config-file.js'
import type { CommandContext } from '../context.js'
import { requireDataDirectory } from '../local-node.js'
import { withKeyFile } from '../log-flags.js'
import type { LogFlags } from '../log-flags.js'
import { copyReadable } from './salvage-schema.js'
import type { SalvageReport } from './salvage-schema.js'
import { assertNewFile } from './transfer.js'

export interface SalvageFlags extends LogFlags {
  readonly dataDir?: string
  readonly raw?: true
}

export async function salvage(
  { partition, file }: { readonly partition: string; readonly file: string },
  flags: SalvageFlags,
  { environment, output, signal }: CommandContext,
): Promise<void> {
  const dataDir = await requireDataDirectory(flags.dataDir, environment)
  const directory = path.join(dataDir, readPartitionName(partition, 'clustor sql salvage'))
  const keysFile = flags.keys ?? readApplicationConfig(environment)?.node.keysFile ?? null
  assertNewFile(file)
  const report = await withKeyFile(
    keysFile === null ? {} : { ...flags, keys: keysFile },
    ({ keys }) =>
      writeThroughScratch(file, async (scratch) => {
        const pages = await salvagePages(directory, { keys, signal, scratch })
        const result = flags.raw ? pages.file : path.join(scratch, 'result')
        const rows = flags.raw ? { tables: [], problems: [] } : await copyRows(pages, result)
        const damagedPages = pages.lostPages.map((number) => number + 1)
        const problems = [...pages.problems, ...rows.problems]
        return [result, { damagedPages, tables: rows.tables, problems }]
      }),
  )
  if (flags.json) output.json({ partition, file, ...report })
  else for (const line of linesOf(partition, file, report, flags)) output.line(line)
}

interface Report extends SalvageReport {
  /** By SQLite's numbers. */
  readonly damagedPages: readonly number[]
}

async function copyRows(pages: SalvagedPages, result: string): Promise<SalvageReport> {
  const ones = `${pages.file}.ones`
  const hasLostPages = pages.lostPages.length > 0
  if (hasLostPages) {
    await copyFile(pages.file, ones, constants.COPYFILE_FICLONE)
    await fillLostPages({ ...pages, file: ones }, 0xff)
  }
  return copyReadable({ zeros: pages.file, ones: hasLostPages ? ones : pages.file }, result)
}

/** @param write returns the name of its result in that directory, which only its owner can read. */
async function writeThroughScratch(
  file: string,
  write: (scratch: string) => Promise<readonly [result: string, report: Report]>,
): Promise<Report> {
  let scratch: string | undefined
  try {
    scratch = await mkdtemp(`${file}.partial-`)
    const [result, report] = await write(scratch)
    {
      await using handle = await open(result, 'r+')
      await handle.chmod(0o600)
      await handle.sync()
    }
    await rename(result, file)
    return report
  } catch (cause) {
    if (cause instanceof ClustorError || (cause as Error).name === 'AbortError') throw cause
    throw new ClustorError('ERR_IO', `cannot salvage to ${file}: ${messageOf(cause)}`, { cause })
  } finally {
    if (scratch !== undefined) await rm(scratch, { recursive: true, force: true })
  }
}

function linesOf(
  partition: string,
  file: string,
  { damagedPages, tables, problems }: Report,
  { raw }: SalvageFlags,
): string[] {
  const rowCount = tables.reduce((sum, { rows }) => sum + rows, 0)
  const losses = tables.flatMap(({ table, lost }) => lost.map((rows) => `${table} lacks ${rows}`))
  const what = raw ? 'the pages' : `${rowCount} rows`
  const isWhole = raw !== true && losses.length + problems.length === 0
  return [
    `salvaged ${what} of ${partition} to ${file}; damaged pages: ${damagedPages.length}`,
    ...losses,
    ...problems,
    ...(isWhole ? ['no row is missing'] : []),
  ]
}
