import { createReadStream } from 'node:fs'
import { appendFile, mkdir, open, readdir, rm, stat } from 'node:fs/promises'
import path from 'node:path'
import { escapeLineSeparators, readLines } from 'clustor/service'
import type { AppliedEvent } from '../state/events.js'
import { readLine, writeLines } from './trace-line.js'
import type { Traced } from './trace-line.js'

export type { Traced }

const flushEveryMs = 200
const hourMs = 60 * 60 * 1_000
const hoursMax = 24
const totalBytesMax = 1024 ** 3
const fileBytesMax = totalBytesMax / 16
const hourCharacters = '2026-01-01T00'.length
const lineEnd = /"index":(\d+)\}$/
const fileEnding = '.ndjson'

/** What happened in the last day, in files of at most an hour. Every node writes down what it applies, so each can tell the whole story,
 *  also of nodes that are gone. It is written without a sync: after a crash the log tells the end again. */
export class TraceStore {
  readonly #directory: string
  readonly #timer: NodeJS.Timeout
  #lines: Buffer[] = []
  readonly #lastIndex: number
  #writing: Promise<void> = Promise.resolve()
  /** Named after the moment at which it was begun. */
  #file = ''
  #fileBytes = 0
  /** Whether a failed write may have left half a line, which must not swallow the next one. */
  #isTorn = false

  private constructor(directory: string, lastIndex: number) {
    this.#directory = directory
    this.#lastIndex = lastIndex
    this.#timer = setInterval(() => this.#flush(), flushEveryMs).unref()
  }

  static async open(directory: string): Promise<TraceStore> {
    await mkdir(directory, { recursive: true })
    const [latest] = (await filesOf(directory)).reverse()
    return new TraceStore(directory, latest === undefined ? 0 : await lastIndexOf(latest))
  }

  hear(events: readonly AppliedEvent[]): void {
    for (const line of writeLines(events, this.#lastIndex))
      this.#lines.push(Buffer.from(`${line}\n`))
  }

  /** What happened since a time, in order. @param text skips entries that do not hold it.
   *  @param lastBytes only so much of the end of each hour. */
  async *read({
    since = 0,
    text = '',
    lastBytes = Infinity,
  }: { since?: number; text?: string; lastBytes?: number } = {}): AsyncGenerator<Traced> {
    this.#flush()
    await this.#writing
    // Earlier releases wrote line separators as they are.
    const escaped = escapeLineSeparators(text)
    const matches = (line: string): boolean =>
      line.includes(text) || (escaped !== text && line.includes(escaped))
    for (const file of await filesOf(this.#directory)) {
      if (hourOf(file) + hourMs < since) continue
      const start = Math.max(0, (await stat(file)).size - lastBytes)
      let lines = 0
      for await (const line of readLines(createReadStream(file, { start }))) {
        lines += 1
        // Reading began in the middle of this line.
        if (start > 0 && lines === 1) continue
        if (matches(line)) yield* readLine(line).filter((event) => timeOf(event) >= since)
      }
    }
  }

  async close(): Promise<void> {
    clearInterval(this.#timer)
    this.#flush()
    await this.#writing
  }

  #flush(): void {
    if (this.#lines.length === 0) return
    const bytes = Buffer.concat(this.#lines)
    this.#lines = []
    const now = new Date().toISOString().replaceAll(':', '')
    const isNew =
      !this.#file.startsWith(now.slice(0, hourCharacters)) || this.#fileBytes > fileBytesMax
    if (isNew) this.#file = `${now}${fileEnding}`
    this.#fileBytes = (isNew ? 0 : this.#fileBytes) + bytes.length
    const file = path.join(this.#directory, this.#file)
    this.#writing = this.#writing
      .then(() => this.#append(file, bytes))
      .then(() => (isNew ? this.#prune() : undefined))
      // A full disk costs the trace, not the work.
      .catch(() => undefined)
  }

  async #append(file: string, bytes: Buffer): Promise<void> {
    const whole = this.#isTorn ? Buffer.concat([Buffer.from('\n'), bytes]) : bytes
    this.#isTorn = true
    await appendFile(file, whole)
    this.#isTorn = false
  }

  async #prune(): Promise<void> {
    let totalBytes = 0
    for (const file of (await filesOf(this.#directory)).reverse()) {
      totalBytes += (await stat(file)).size
      const isOld = hourOf(file) < Date.now() - hoursMax * hourMs
      if (isOld || totalBytes > totalBytesMax) await rm(file, { force: true })
    }
  }
}

export const timeOf = (event: Traced): number => (event.kind === 'turn' ? event.turn.at : event.at)

async function filesOf(directory: string): Promise<string[]> {
  const names = await readdir(directory)
  return names
    .filter((name) => name.endsWith(fileEnding))
    .sort()
    .map((name) => path.join(directory, name))
}

const hourOf = (file: string): number =>
  Date.parse(`${path.basename(file).slice(0, hourCharacters)}:00:00.000Z`)

const tailBytes = 4 * 1024 * 1024

/** The index of the last whole line. */
async function lastIndexOf(file: string): Promise<number> {
  const handle = await open(file)
  try {
    const { size } = await handle.stat()
    const start = Math.max(0, size - tailBytes)
    const { buffer, bytesRead } = await handle.read({
      buffer: Buffer.alloc(size - start),
      position: start,
    })
    const lines = buffer.subarray(0, bytesRead).toString().split('\n')
    const indexes = lines.flatMap((line) => lineEnd.exec(line)?.[1] ?? [])
    return Number(indexes.at(-1) ?? 0)
  } finally {
    await handle.close()
  }
}
