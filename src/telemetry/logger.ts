import type { ClustorError, ErrorCode } from '../base/errors.js'
import type { LoggerOptions } from 'pino'
import { escapeLineSeparators } from '../base/json-line.js'
import { loadOptional } from './optional-package.js'
import { dropFailedLines } from './dropped-lines.js'
import { printable } from '../base/control-characters.js'

/** The part of a pino logger that clustor uses: fields first, then the sentence. */
export interface Logger {
  /** Logs a normal event, with structured data in `fields`. */
  info(fields: object, message: string): void
  /** Logs a problem; everything that a node reports to `onProblem` is also logged here. */
  warn(fields: object, message: string): void
  /** Logs a failure, with structured data in `fields`. */
  error(fields: object, message: string): void
}

/** A logger that writes JSON lines `{ timestamp, level, target, message, fields }`.
 *  @param target what speaks: `clustor`, or the name of a product.
 *  @param output where lines go; standard error by default.
 *  @throws ERR_PACKAGE_MISSING without pino. */
export async function createLogger(
  target: string,
  output: { write(line: string): void } = process.stderr,
): Promise<Logger> {
  const { pino } = await loadOptional('pino', 'a log of JSON lines', () => import('pino'))
  const options: LoggerOptions = {
    base: null,
    messageKey: 'message',
    nestedKey: 'fields',
    timestamp: () => `,"timestamp":"${new Date().toISOString()}"`,
    hooks: { streamWrite: escapeLineSeparators },
    formatters: { level: (level) => ({ level, target }) },
  }
  if (output === process.stderr) dropFailedLines(process.stderr)
  return pino(options, output)
}

/** Failures that do not end by themselves, besides those that stop a replica. */
const lastingCodes: readonly ErrorCode[] = [
  'ERR_BACKUP_INCOMPLETE',
  'ERR_DISK_FULL',
  'ERR_GATE_CLOSED',
  'ERR_INVALID_RETURN_VALUE',
  'ERR_MOUNT_CALL_FAILED',
  'ERR_JOB_FAILED',
  'ERR_MIGRATION_FAILED',
  'ERR_SNAPSHOT_CORRUPT',
  'ERR_SNAPSHOT_UNSUPPORTED',
  'ERR_TIMER_FAILED',
]

/** Tells problems to a function and to a logger, whichever there is. Without either, serious ones go to standard error. */
export function problemTeller(
  tell: ((error: ClustorError) => void) | undefined,
  logger: Logger | undefined,
): (error: ClustorError) => void {
  if (tell === undefined && logger === undefined) return seriousProblemPrinter()
  return (error) => {
    tell?.(error)
    logger?.warn({ code: error.code, ...error.fields }, error.message)
  }
}

/** A problem that repeats is printed once. */
function seriousProblemPrinter(): (error: ClustorError) => void {
  let last = ''
  return ({ code, effect, message, fields }) => {
    // Any caller can present a bad certificate, but the node's own stays bad until somebody replaces it.
    const isLasting =
      lastingCodes.includes(code) || (code === 'ERR_CERTIFICATE' && 'certFile' in fields)
    const isSerious = effect === 'fault' || effect === 'defect' || isLasting
    if (!isSerious || message === last) return
    last = message
    console.error(`clustor: ${code}: ${printable(message)}`)
  }
}
