/** Where a record stands in its file. */
export interface Place {
  /** The line on which it starts, from 1. */
  readonly lineNumber: number
  /** Unique and ascending: the line number, or in a JSON array the number of the element. */
  readonly position: number
}

/** A record's bytes, without its line end. */
export interface RawRecord extends Place {
  /** The record's content, not yet decoded as text. */
  readonly bytes: Buffer
}

/** A record that cannot be read. */
export interface BadRecord extends Place {
  /** The reason as a phrase for the user, such as `longer than 1024 bytes`. */
  readonly problem: string
  /** The records after it cannot be read either. */
  readonly isFatal?: boolean
}

export type Framed = RawRecord | BadRecord

/** Cuts chunks of bytes into records. */
export interface Splitter {
  /** Returns the records that this chunk completes, and buffers an unfinished one. */
  push(chunk: Buffer): Framed[]
  /** Ends the input, and returns any remaining record or the problem with it. */
  end(): Framed[]
}

/** Counts something that the summary mentions, such as `field "time" is missing`. The advice of the first call is shown. */
export type Warn = (place: Place, finding: string, advice: string) => void

/** Refuses one record. The message gives the cause and the remedy. */
export class RecordError extends Error {}

/** Refuses the rest of the file, whatever `--on-error` says. */
export class FileError extends Error {}

/** A user's value as a message shows it. */
export function quote(value: unknown): string {
  const text = JSON.stringify(value)
  return text.length > 60 ? `${text.slice(0, 60)}…` : text
}

/** Collects the parts of a record, and drops them once there are too many bytes. */
export class BoundedBytes {
  readonly #bytesMax: number
  #parts: Buffer[] = []
  #bytes = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  get isEmpty(): boolean {
    return this.#bytes === 0
  }

  add(part: Buffer): void {
    this.#bytes += part.length
    if (this.#bytes > this.#bytesMax) this.#parts = []
    else if (part.length > 0) this.#parts.push(part)
  }

  /** Ends the record and starts the next. */
  take(lineNumber: number, position: number): Framed {
    const [parts, bytes] = [this.#parts, this.#bytes]
    this.#parts = []
    this.#bytes = 0
    return bytes > this.#bytesMax
      ? { lineNumber, position, problem: `longer than ${this.#bytesMax} bytes` }
      : { lineNumber, position, bytes: Buffer.concat(parts, bytes) }
  }
}
