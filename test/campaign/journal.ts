/** The operator's actions and the output of all nodes, in order of arrival. */
export class Journal {
  readonly #append: (text: string) => void
  readonly #startedNs = process.hrtime.bigint()

  constructor(append: (text: string) => void) {
    this.#append = append
  }

  get seconds(): number {
    return Number(process.hrtime.bigint() - this.#startedNs) / 1e9
  }

  write(source: string, text: string): void {
    const head = `${this.seconds.toFixed(2).padStart(7)} ${source.padEnd(8)}`
    const lines = text.split('\n').filter((line) => line !== '')
    this.#append(lines.map((line) => `${head} ${line}\n`).join(''))
  }
}
