import { appendFileSync } from 'node:fs'
import path from 'node:path'

/** One file with the operator's actions and the output of all nodes, in order of arrival. */
export class Journal {
  readonly file: string
  readonly #startedMs = performance.now()

  constructor(directory: string) {
    this.file = path.join(directory, 'journal.log')
  }

  get seconds(): number {
    return (performance.now() - this.#startedMs) / 1_000
  }

  write(source: string, text: string): void {
    const head = `${this.seconds.toFixed(2).padStart(7)} ${source.padEnd(8)}`
    const lines = text.split('\n').filter((line) => line !== '')
    appendFileSync(this.file, lines.map((line) => `${head} ${line}\n`).join(''))
  }
}
