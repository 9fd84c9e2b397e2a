/** The options of every command that reads a user's file. docs/reference/input.md describes them. */

export const formats = ['ndjson', 'json', 'csv', 'tsv', 'plain'] as const
export type Format = (typeof formats)[number]

/** How a file is split into records. */
export interface InputOptions {
  /** Default: by the file's name and first lines. */
  readonly format?: Format
  /** Default: UTF-8. A byte order mark overrides it. */
  readonly encoding?: string
  /** The field separator of CSV. Default: found in the header. */
  readonly delimiter?: string
  /** The line of the CSV header; the lines above it are ignored. */
  readonly headerLine?: number
  /** The decimal mark of CSV numbers. */
  readonly decimal?: 'point' | 'comma'
  /** Default: `stop`. */
  readonly onError?: 'stop' | 'continue'
  /** Records before this position are skipped. */
  readonly fromLine?: number
}

/** How a record's id and time are read. */
export interface EventOptions {
  /** The field with the id. Every record must have a field that is named here; false reads no id. */
  readonly id?: string | false
  /** The field with the time, likewise; false reads no time. */
  readonly time?: string | false
  /** The unit of numeric times. Default: inferred from the size; ambiguous values are rejected. */
  readonly timeUnit?: 's' | 'ms' | 'us' | 'ns'
  /** An IANA name or an offset, for times that have no zone. Default: UTC. */
  readonly timeZone?: string
  /** Whether the day or the month comes first. Default: inferred from an earlier date such as
   *  13.03.2024; until then, ambiguous dates are rejected. */
  readonly dateOrder?: 'dmy' | 'mdy'
}
