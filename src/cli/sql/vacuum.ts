/** `clustor sql vacuum`: docs/guide/slow-sql.md. */
import { randomUUID } from 'node:crypto'

import { ClustorError } from '../../base/errors.js'
import { jsonLine } from '../../base/json-line.js'
import { vacuumRequestBytes } from '../../database/tasks/sql-operation.js'
import type { DatabaseSpace, SqlAccess } from '../../database/tasks/sql-operation.js'
import type { Output } from '../output.js'
import { progressNotes } from '../progress-notes.js'
import { formatSize } from '../quantities.js'

export interface VacuumFlags {
  readonly partition: string
  readonly json?: true
  readonly incremental?: true
  readonly enableIncremental?: true
  readonly dryRun?: true
}

/** About the rate of three replicas that share two slow cores. */
const rewrittenBytesPerSecond = 10 * 1024 * 1024

export async function vacuumDatabase(
  send: SqlAccess,
  flags: VacuumFlags,
  output: Output,
): Promise<void> {
  const { partition } = flags
  const space = await measure(send, flags)
  if (space !== null) {
    const pauseSeconds = pauseSecondsOf(space, flags)
    const plan = { partition, bytes: space.bytes, freeBytes: space.freeBytes, pauseSeconds }
    if (flags.dryRun) {
      if (flags.json) output.json(plan)
      else output.line(describePlan(space, flags))
      return
    }
    if (pauseSeconds > 1) output.note(flags.json ? jsonLine({ plan }) : describePlan(space, flags))
  }
  const bytes =
    flags.incremental && space?.logsPages === true
      ? await freePages(send, space, progressNotes(output, flags))
      : await send<number>({
          step: 'vacuum',
          id: randomUUID(),
          ...(flags.enableIncremental && { enablesIncremental: true }),
        })
  if (flags.json) output.json({ partition, bytes })
  else output.line(`the database of ${partition} now has ${formatSize(bytes)}`)
}

/** @returns null if the leader is too old to answer. @throws ERR_INVALID_ARGUMENT if the flags cannot be followed. */
async function measure(send: SqlAccess, flags: VacuumFlags): Promise<DatabaseSpace | null> {
  const { partition, incremental, enableIncremental, dryRun } = flags
  let space: DatabaseSpace
  try {
    space = await send<DatabaseSpace>({ step: 'measure' })
  } catch (cause) {
    if (!(cause instanceof ClustorError) || cause.code !== 'ERR_INVALID_ARGUMENT') throw cause
    if (!incremental && !enableIncremental && !dryRun) return null
    const message = `the leader of ${partition} knows only the full vacuum; upgrade it, or leave out the flags`
    throw new ClustorError(cause.code, message, { cause })
  }
  if (!incremental || !space.logsPages || space.isIncremental) return space
  const message = `the file of ${partition} has no auto_vacuum, so SQLite cannot shrink it in steps; run clustor sql vacuum ${partition} --enable-incremental once, which pauses writes for about ${rewriteSecondsOf(space)} s`
  throw new ClustorError('ERR_INVALID_ARGUMENT', message, { fields: { partition } })
}

const rewriteSecondsOf = ({ bytes, freeBytes }: DatabaseSpace): number =>
  Math.ceil((bytes - freeBytes) / rewrittenBytesPerSecond)

const pauseSecondsOf = (space: DatabaseSpace, { incremental }: VacuumFlags): number =>
  incremental || !space.logsPages ? 0 : rewriteSecondsOf(space)

function describePlan(space: DatabaseSpace, flags: VacuumFlags): string {
  const seconds = pauseSecondsOf(space, flags)
  const size = `${flags.partition} has ${formatSize(space.bytes)}, of which ${formatSize(space.freeBytes)} are free`
  if (!space.logsPages) return `${size}; its replicas are vacuumed one at a time`
  if (seconds === 0) return `${size}; writes go on during this vacuum`
  const condition = space.isIncremental ? '' : ', after one vacuum with --enable-incremental'
  return `${size}; this vacuum pauses writes for about ${seconds} s (--incremental does not${condition})`
}

/** Removes about as many pages as were free at the start, so that it ends while other writes free more. @returns the size of the database. */
async function freePages(
  send: SqlAccess,
  start: DatabaseSpace,
  onProgress: ReturnType<typeof progressNotes>,
): Promise<number> {
  const total = start.freeBytes
  let space = start
  for (let leftBytes = total; leftBytes > 0;) {
    space = await send<DatabaseSpace>({ step: 'incremental-vacuum' })
    leftBytes = Math.max(0, Math.min(space.freeBytes, leftBytes - vacuumRequestBytes))
    onProgress({ step: 'freeing pages', unit: 'bytes', done: total - leftBytes, total })
  }
  return space.bytes
}
