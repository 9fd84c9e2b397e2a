/** The types that describe a database's migrations, and the parts of their names. */
import { createHash } from 'node:crypto'

import type { ImportRecord } from '../../machine/metadata/machine-metadata.js'

/** One step of a database's schema. */
export interface SqlMigration {
  /** Unique among the migrations. Of a file, it is the name without `.sql`. */
  readonly name: string
  /** Its statements, which run as one transaction. */
  readonly sql: string
}

/** A row of a partition's history. */
export interface AppliedMigration {
  readonly name: string
  readonly checksum: string
}

/** A migration as its log entry holds it. */
export interface MigrationTask extends SqlMigration, AppliedMigration {
  readonly op: 'migrate'
  /** Whether a partition that began as a state machine already includes the migration. */
  readonly isBaseline: boolean
  /** Names the migration in errors. */
  readonly file?: string | undefined
  /** Whether a double-quoted word that names nothing is a string. */
  readonly allowsQuotedStrings?: boolean | undefined
  /** Whether foreign keys are off, and are not checked at the end either. */
  readonly ignoresKeys?: boolean | undefined
  /** The length of the history for which the task was planned. With another length, the task does nothing. */
  readonly appliedCount?: number | undefined
}

/** A file of a folder or an item of a list, before it is parsed. */
export interface MigrationSource {
  readonly name: string
  /** The path within the folder; for an item of a list, its name. */
  readonly file: string
  /** The whole text; null for a migration without SQL, such as a script. */
  readonly text: string | null
  /** Whether a list or a journal gives the position, rather than the name. */
  readonly isListed: boolean
  /** Whether a double-quoted word that names nothing is a string. */
  readonly allowsQuotedStrings?: boolean | undefined
  /** The text of the file in which a tool keeps this migration's settings. */
  readonly settings?: string | undefined
  readonly doubt?: Doubt | undefined
}

/** Why a migration may not do what its author meant. A new database runs it with a warning, as every release has. */
export interface Doubt {
  /** Continues a sentence that begins with the file, and ends with the remedy. */
  readonly text: string
  /** `used` is any database with data, also an imported one. Default: it is never refused. */
  readonly refusedIn?: 'used' | 'imported'
}

export interface Migration extends MigrationSource {
  /** The up sections, on their original lines. */
  readonly sql: string
  readonly checksum: string
  /** Covers the down sections too, as the histories of earlier releases do. */
  readonly wholeChecksum: string
  readonly isBaseline: boolean
  /** Whether the option `confirmedMigrations` names it. */
  readonly isConfirmed: boolean
  /** The tool whose heading begins its up section. */
  readonly sectionsOf: string | undefined
}

/** The migrations of a definition, in the order in which a new database runs them. */
export interface MigrationSet {
  readonly migrations: readonly Migration[]
  /** About files that are ignored, although they may be meant as migrations. */
  readonly warnings: readonly string[]
  /** The tool whose marker the folder has. */
  readonly marked?: string | undefined
  /** The path of the journal that has listed the migrations. */
  readonly journal?: string | undefined
}

/** Where the rows of a database come from. */
export interface DatabaseOrigin extends ImportRecord {
  /** A `new` database has only what migrations have written. */
  readonly kind: 'new' | 'used' | 'imported'
}

/** SHA-256 in hex. */
export const checksumOf = (sql: string): string => createHash('sha256').update(sql).digest('hex')

/** Without a byte order mark, and with Unix line ends. */
export const normalizeText = (text: string): string =>
  text.replace(/^\ufeff+/, '').replace(/\r\n?/g, '\n')

/** Splits `V1.2__users` into the prefix `V`, the number `1.2` and the description `users`. Null for a name without a number. */
export function numberingOf(
  name: string,
): { prefix: string; number: string; description: string } | null {
  const [, prefix = '', number, description = ''] =
    /^(\D*)(\d+(?:[-_.]\d+)*)[-_. ]*(.*)$/.exec(name) ?? []
  return number === undefined ? null : { prefix, number, description }
}

/** Compares names with their numbers by value. */
export function compareNames(a: string, b: string): number {
  return sortKeyOf(a) < sortKeyOf(b) ? -1 : 1
}

/** Flyway runs `V1__a` before `V1.1__b` or `V1_1__b`, and `R__c` after all versions. */
const sortKeyOf = (name: string): string =>
  name
    .replace(
      /^V(\d+(?:[._]\d+)*)__/,
      (_all, version: string) => `V${version.replaceAll('_', '.')} `,
    )
    .replace(/^R__/, '\uffff')
    .replace(/\d+/g, (digits) => digits.padStart(24, '0'))
