import { hash } from 'node:crypto'

/** As they stand in JSON text. U+0000 is missing, because PostgreSQL cannot store it. */
const characters = String.raw`a Z 7 ü 東 😀 ' % $ . , \\ \" \/ \t \n \r \b \\N \\u0000 \u00e9 e\u0301 \u2028 \ufeff \uffff \ud83d\ude00`
const awkwardNumbers = '-0 19.90 1e21 1E-7 5e-324 1e-400 1e400 9007199254740993 0.1e1'
const times = [
  '2026-02-28T23:59:59.999999Z',
  '2024-02-29T00:00:00-05:30',
  '1969-12-31t23:59:59.5z',
  '0001-01-01T12:00:00Z',
  '2026-02-30T10:00:00Z',
]

/** Events as JSON text, with values that `JSON.stringify` would never write. Some repeat an earlier event, or only its id. */
export class RandomEvents {
  readonly #seed: number
  readonly #earlier: string[] = []
  #draws = 0

  constructor(seed: number) {
    this.#seed = seed
  }

  event(): string {
    if (this.#earlier.length > 0 && this.#below(8) === 0) return this.#pick(this.#earlier)
    const optional = [
      `"id":"random-${this.#below(150)}"`,
      `"time":"${this.#pick(times)}"`,
      `"source":"/${this.#text()}"`,
      `"correlationid":${this.#value(0)}`,
      `"data_base64":"${this.#pick(['AQID', '', '/w==', 'not base64'])}"`,
    ].filter((_, order) => this.#below(order + 2) === 0)
    const members = [`"subject":"r${this.#text()}"`, `"type":"T${this.#text()}"`, ...optional]
    if (this.#below(10) > 0) members.push(`"data":${this.#value(3)}`)
    const event = `{${members.join()}}`
    this.#earlier.push(event)
    return event
  }

  #value(depth: number): string {
    const several = (item: () => string): string =>
      Array.from({ length: this.#below(4) }, item).join()
    const kind = this.#below(depth > 0 ? 7 : 4)
    if (kind === 0) return this.#pick(['null', 'true', 'false', ...awkwardNumbers.split(' ')])
    if (kind === 1) return this.#number()
    if (kind < 4) return `"${this.#text()}"`
    if (kind === 4) return `[${several(() => this.#value(depth - 1))}]`
    const key = (): string => this.#pick(['__proto__', 'toJSON', '10', this.#text(), this.#text()])
    return `{${several(() => `"${key()}":${this.#value(depth - 1)}`)}}`
  }

  #number(): string {
    const digits = (): string =>
      Array.from({ length: 1 + this.#below(9) }, () => this.#below(10)).join('')
    const exponent = this.#pick(['', '', `e${this.#below(60) - 30}`])
    return `${this.#pick(['', '-'])}1${digits()}${this.#pick(['', `.${digits()}`])}${exponent}`
  }

  #text(): string {
    return Array.from({ length: this.#below(5) }, () => this.#pick(characters.split(' '))).join('')
  }

  #pick(values: readonly string[]): string {
    return values[this.#below(values.length)] ?? ''
  }

  #below(count: number): number {
    return hash('sha256', `${this.#seed} ${this.#draws++}`, 'buffer').readUInt32LE() % count
  }
}
