/** What metrics are read from: the judgement of an event. */
export interface Readings {
  readonly labels: Readonly<Record<string, string>>
  /** The value of a query, by its position in the bundle; undefined when it has none here. */
  read(position: number): number | undefined
}

/** One error for all: absent values are common, and making an error costs more than a rule. */
const noValue = new Error('the query has no value here')

/** What a rule sees as `alias["query"]`. It is computed when it is looked at, so that a query that no rule reaches costs
 *  nothing. */
export class Metric {
  readonly #readings: Readings
  readonly #position: number

  constructor(readings: Readings, position: number) {
    this.#readings = readings
    this.#position = position
  }

  /** Undefined when the query has no value here. */
  read(): number | undefined {
    return this.#readings.read(this.#position)
  }

  /** @throws when the query has no value here: an error in CEL, and a rule with an error does not match. */
  get value(): number {
    const value = this.read()
    if (value === undefined) throw noValue
    return value
  }

  get has_value(): boolean {
    return this.read() !== undefined
  }

  get labels(): Readonly<Record<string, string>> {
    return this.#readings.labels
  }
}
