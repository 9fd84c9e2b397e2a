import { jsonLine } from 'clustor/service'

/** Tells an operator what happens, on standard error as lines of `event=clustor_system_log kind=… …`, and counts it. */
export class SystemLog {
  readonly #counts = new Map<string, number>()
  readonly #write: (line: string) => void

  constructor(write: (line: string) => void) {
    this.#write = write
  }

  get counts(): readonly (readonly [string, number])[] {
    return [...this.#counts]
  }

  /** @param kind a word in lower case, such as `feed_stale`. */
  tell(
    kind: string,
    message: string,
    fields: Readonly<Record<string, string | number>> = {},
  ): void {
    this.#counts.set(kind, (this.#counts.get(kind) ?? 0) + 1)
    const pairs = Object.entries(fields).map(([name, value]) => `${name}=${value}`)
    this.#write(
      ['event=clustor_system_log', `kind=${kind}`, ...pairs, `message=${jsonLine(message)}`].join(
        ' ',
      ),
    )
  }
}
