import { once } from 'node:events'
import type { WriteStream } from 'node:tty'
import { escapeControls } from '../base/control-characters.js'
import { jsonLine } from '../base/json-line.js'
import { dropFailedLines } from '../telemetry/dropped-lines.js'

const tab = Buffer.from('\t')
const newline = Buffer.from('\n')
/** The styles of `Output`. None of them can hide or move text. */
const styledText = /(\x1b\[(?:0|1|2|31|32)m)/

/** The two streams of a command. Results go to standard output, everything else to standard error. Control characters in text are
 *  escaped, because it may quote what a caller has sent. */
export class Output {
  readonly #out: WriteStream
  readonly #err: WriteStream
  #readerIsGone = false
  #isLog = false
  #readerGone: () => void = () => undefined
  /** True when standard error is a terminal: progress bars make sense. */
  readonly interactive: boolean
  /** True when colours are wanted on standard output. */
  readonly colors: boolean

  constructor(process: NodeJS.Process) {
    this.#out = process.stdout
    this.#err = process.stderr
    const plain = (process.env.NO_COLOR ?? '') !== '' || process.env.TERM === 'dumb'
    this.interactive = this.#err.isTTY && process.env.TERM !== 'dumb'
    this.colors = this.#out.isTTY && !plain
    this.#out.on('error', (error: NodeJS.ErrnoException) => {
      if (this.#isLog) return
      if (error.code !== 'EPIPE') throw error
      this.#readerIsGone = true
      this.#readerGone()
    })
    dropFailedLines(this.#err)
  }

  /** For a server: standard output is only a log, and a failure to write it must not end the process. */
  useAsLog(): void {
    this.#isLog = true
    dropFailedLines(this.#out)
  }

  onReaderGone(listener: () => void): void {
    this.#readerGone = listener
  }

  /** Prints a line of results. */
  line(text = ''): void {
    if (!this.#readerIsGone) this.#out.write(`${this.#escaped(text)}\n`)
  }

  /** Prints a value as one line of JSON; bigint and undefined do not occur in it. */
  json(value: unknown): void {
    this.line(jsonLine(value))
  }

  /** Writes results and waits while the reader is slower than the writer. Bytes are written as they are. */
  async write(chunk: string | Uint8Array): Promise<void> {
    const safe = typeof chunk === 'string' ? escapeControls(chunk) : chunk
    if (this.#readerIsGone || this.#out.write(safe)) return
    await once(this.#out, 'drain')
  }

  /** Prints stored keys and values as one line, separated by tabs. A pipe or file gets the exact bytes. A terminal gets control
   *  characters as JSON escapes such as `\u001b`, because it would execute them. */
  record(...fields: readonly (string | Uint8Array)[]): Promise<void> {
    const parts = fields.flatMap((field) => [
      tab,
      typeof field === 'string' ? Buffer.from(field) : field,
    ])
    const bytes = Buffer.concat([...parts.slice(1), newline])
    return this.write(this.#out.isTTY ? bytes.toString() : bytes)
  }

  /** Prints a remark that is no result: progress, hints, warnings. */
  note(text: string): void {
    this.#err.write(`${this.#escaped(text)}\n`)
  }

  /** Clears the terminal before the next table of `--watch`. */
  clearScreen(): void {
    if (this.#out.isTTY) this.#out.write('\x1b[2J\x1b[H')
  }

  /** The stream for progress bars. */
  get progressStream(): NodeJS.WriteStream {
    return this.#err
  }

  bold(text: string): string {
    return this.#styled(1, text)
  }

  dim(text: string): string {
    return this.#styled(2, text)
  }

  green(text: string): string {
    return this.#styled(32, text)
  }

  red(text: string): string {
    return this.#styled(31, text)
  }

  #escaped(text: string): string {
    if (!this.colors) return escapeControls(text)
    return text
      .split(styledText)
      .map((part, at) => (at % 2 === 1 ? part : escapeControls(part)))
      .join('')
  }

  #styled(code: number, text: string): string {
    return this.colors ? `\x1b[${code}m${text}\x1b[0m` : text
  }
}
