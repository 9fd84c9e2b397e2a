/** Who changed what: a line of JSON for each call, each with the hash of the line before. Whoever changes or removes one would have to
 *  write every later one anew; and who noted the last hash elsewhere sees even that. */
import { createHash } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { open, readFile, stat, truncate } from 'node:fs/promises'
import type { FileHandle } from 'node:fs/promises'
import path from 'node:path'
import { text as textOf } from 'node:stream/consumers'
import { ClustorError, messageOf } from '../base/errors.js'
import { jsonLine } from '../base/json-line.js'
import { replaceFile, syncDirectory } from '../os/replace-file.js'
import type { BreakGlass } from './break-glass.js'
import type { CallerRole } from './identity.js'

/** A call as it is written down, before it is carried out. */
export interface AuditEntry {
  /** The caller's name, such as the SPIFFE URI in its certificate, or `local`. */
  readonly caller: string
  /** The role that the caller had at the time of the call. */
  readonly role: CallerRole
  /** The name of the call, such as `removeNode`. */
  readonly call: string
  /** Stored as `{ tooLong }` if their JSON exceeds 4,096 characters. */
  readonly arguments: Readonly<Record<string, unknown>>
  /** Whether the call was authorized; it does not say whether the call succeeded. */
  readonly decision: 'allowed' | 'refused'
  /** The break-glass certificate that the caller presented; null if there was none. */
  readonly breakGlass: Pick<BreakGlass, 'scope' | 'ticket' | 'serial'> | null
}

/** A line of the log. */
export interface AuditRecord extends AuditEntry {
  /** SHA-256 of the line before, without its end; of the first line ever: zeros. */
  readonly previous: string
  /** When the line was written, in ISO 8601 format and UTC. */
  readonly at: string
  /** The name of the node that wrote the line. */
  readonly node: string
}

/** What a look at the chain found. */
export interface AuditVerification {
  /** The number of non-empty lines in the file, including any after `brokenAt`. */
  readonly lines: number
  /** The number of the first line that does not follow from the one before; null: all do. */
  readonly brokenAt: number | null
  /** Hash of the last line: note it elsewhere, and nothing before it can be changed unseen. */
  readonly head: string
  /** How many lines could not be written, according to the log itself; absent if none. */
  readonly lostLines?: number
}

/** The `call` of a line that counts the lines that were lost before it, in its argument `count`. */
export const lossCall = 'auditLinesLost'

const keptMs = 400 * 24 * 60 * 60_000
const argumentBytesMax = 4_096
const noHash = '0'.repeat(64)

const hashOf = (line: string): string => createHash('sha256').update(line).digest('hex')

/** Where a node writes it. */
export const auditFileIn = (dataDir: string): string => path.join(dataDir, 'audit.log')

/** A log that can go on, and what it holds already. */
export interface OpenedAuditLog {
  readonly log: AuditLog
  readonly records: AuditRecord[]
}

/** The log of one node, open for more. */
export class AuditLog {
  readonly #path: string
  #file: FileHandle
  readonly #node: string
  #previous: string
  /** Where the last whole line ends, while a failed write may have left a part of one behind it. */
  #tornAt: number | null = null
  /** One line after the other. */
  #last: Promise<void> = Promise.resolve()

  /** Goes on behind the last whole line, and lets go of what is older than 400 days. @throws ERR_IO */
  static async open(file: string, node: string): Promise<OpenedAuditLog> {
    try {
      const found = await readLines(file)
      const firstMs = Date.now() - keptMs
      // Only the beginning expires: a line that is unreadable or out of order is evidence.
      const first = found.whole.findIndex(
        (line) => !(Date.parse(readRecord(line)?.at ?? '') < firstMs),
      )
      const kept = first < 0 ? [] : found.whole.slice(first)
      if (found.isTorn || first !== 0)
        await replaceFile(file, kept.map((line) => `${line}\n`).join(''))
      const previous = found.whole.at(-1)
      const handle = await open(file, 'a', 0o600)
      const log = new AuditLog(
        file,
        handle,
        node,
        previous === undefined ? noHash : hashOf(previous),
      )
      return { log, records: kept.flatMap((line) => readRecord(line) ?? []) }
    } catch (cause) {
      throw cannotWrite(file, cause)
    }
  }

  private constructor(name: string, file: FileHandle, node: string, previous: string) {
    this.#path = name
    this.#file = file
    this.#node = node
    this.#previous = previous
  }

  /** Resolves when the line is durable. @throws ERR_IO */
  write(entry: AuditEntry): Promise<void> {
    const written = this.#last.then(() => this.#append(entry))
    this.#last = written.catch(() => undefined)
    return written
  }

  async close(): Promise<void> {
    await this.#last
    await this.#file.close()
  }

  async #append(entry: AuditEntry): Promise<void> {
    const at = new Date().toISOString()
    const record: AuditRecord = {
      ...{ previous: this.#previous, at, node: this.#node },
      ...entry,
      arguments: bounded(entry.arguments),
    }
    const line = jsonLine(record)
    try {
      if (this.#tornAt !== null) await this.#truncate(this.#tornAt)
      this.#tornAt = null
      await this.#reopenIfMoved()
      this.#tornAt = (await this.#file.stat()).size
      await this.#file.appendFile(`${line}\n`)
      await this.#file.datasync()
      this.#tornAt = null
    } catch (cause) {
      throw cannotWrite('the audit log', cause)
    }
    this.#previous = hashOf(line)
  }

  /** After a rotation the chain continues in a new file of the usual name. */
  async #reopenIfMoved(): Promise<void> {
    const [held, named] = await Promise.all([this.#file.stat(), stat(this.#path).catch(() => null)])
    if (named?.ino === held.ino && named.dev === held.dev) return
    const old = this.#file
    this.#file = await open(this.#path, 'a', 0o600)
    await Promise.all([old.close(), syncDirectory(path.dirname(this.#path))])
  }

  /** On Windows a handle that appends may not truncate. */
  #truncate(bytes: number): Promise<void> {
    return process.platform === 'win32' ? truncate(this.#path, bytes) : this.#file.truncate(bytes)
  }
}

/** The lines of a log, the oldest first. @throws ERR_NOT_FOUND */
export async function readAuditLog(file: string): Promise<readonly AuditRecord[]> {
  return (await linesOf(file)).flatMap((line) => readRecord(line) ?? [])
}

/** The newest records, the oldest first, without reading a long log whole. @throws what the file system says. */
export async function readAuditTail(file: string, count: number): Promise<readonly AuditRecord[]> {
  const start = Math.max(0, (await stat(file)).size - count * 2 * argumentBytesMax)
  const lines = (await textOf(createReadStream(file, { start }))).trimEnd().split('\n')
  return lines
    .slice(start === 0 ? 0 : 1)
    .slice(-count)
    .flatMap((line) => readRecord(line) ?? [])
}

/** Looks whether each line follows from the one before. @throws ERR_NOT_FOUND */
export async function verifyAuditLog(file: string): Promise<AuditVerification> {
  const lines = await linesOf(file)
  const follows = (line: string, at: number): boolean => {
    const record = readRecord(line)
    return record !== null && (at === 0 || record.previous === hashOf(lines[at - 1] ?? ''))
  }
  const broken = lines.findIndex((line, at) => !follows(line, at))
  const last = lines.at(-1)
  const lostLines = lines
    .map((line) => (line.includes(lossCall) ? readRecord(line) : null))
    .reduce((sum, each) => sum + (each?.call === lossCall ? Number(each.arguments['count']) : 0), 0)
  return {
    ...(lostLines > 0 && { lostLines }),
    lines: lines.length,
    brokenAt: broken === -1 ? null : broken + 1,
    head: last === undefined ? noHash : hashOf(last),
  }
}

async function linesOf(file: string): Promise<readonly string[]> {
  const text = await readFile(file, 'utf8').catch((cause: unknown) => {
    throw new ClustorError('ERR_NOT_FOUND', `there is no audit log ${file}`, { cause })
  })
  return text.split('\n').filter((line) => line !== '')
}

/** A line without end was being written when the process ended: its call was never carried out. */
async function readLines(file: string): Promise<{ whole: readonly string[]; isTorn: boolean }> {
  const text = await readFile(file, 'utf8').catch((error: unknown) => {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return ''
    throw error
  })
  const lines = text.split('\n')
  const torn = lines.pop()
  return { whole: lines, isTorn: torn !== undefined && torn !== '' }
}

function readRecord(line: string): AuditRecord | null {
  try {
    return JSON.parse(line) as AuditRecord
  } catch {
    return null
  }
}

function bounded(given: AuditEntry['arguments']): AuditEntry['arguments'] {
  return isRecordable(given) ? given : { tooLong: `${lengthOf(given)} characters` }
}

/** Whether a line can hold the arguments of a call. */
export const isRecordable = (given: AuditEntry['arguments']): boolean =>
  lengthOf(given) <= argumentBytesMax

function lengthOf(given: AuditEntry['arguments']): number {
  try {
    return JSON.stringify(given).length
  } catch {
    // They are nested more deeply than the stack allows.
    return Infinity
  }
}

const cannotWrite = (file: string, cause: unknown): ClustorError => {
  const reason = messageOf(cause)
  return new ClustorError('ERR_IO', `${file} cannot be written: ${reason}`, { cause })
}
