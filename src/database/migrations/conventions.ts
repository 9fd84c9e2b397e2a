/** How migration tools lay out their folders, run them and record their histories: docs/reference/migrations.md. */
import { createHash } from 'node:crypto'

import { normalizeText } from './migration.js'
import type { Migration } from './migration.js'

/** A row of a tool's history table. Every value is text, and bytes are in hex. */
export type HistoryRow = Readonly<Record<string, string | null>>

export interface HistoryTable {
  readonly table: string
  /** Leaves out the rows of migrations that were rolled back. Default: all rows count. */
  readonly current?: (rows: readonly HistoryRow[]) => readonly HistoryRow[]
  /** Whether the row says that this migration has succeeded. */
  readonly records: (row: HistoryRow, migration: Migration) => boolean
}

export interface Convention {
  readonly tool: string
  /** A path that marks a folder as the tool's. */
  readonly marker?: RegExp
  /** A path that suggests the tool, if no marker, section or history table shows one. */
  readonly names?: RegExp
  /** The path of the file that lists the migrations in their order. */
  readonly journal?: string
  /** The paths that the tool runs as migrations. Default: all. */
  readonly runs?: RegExp
  /** Whether the tool leaves SQLite's foreign keys off. */
  readonly keysOff?: boolean
  /** What makes the tool run a migration without a transaction, in which `PRAGMA foreign_keys` has no effect. */
  readonly outsideTransaction?: RegExp
  /** Whether the tool replaces `${name}`. */
  readonly hasPlaceholders?: boolean
  /** The paths that undo a migration. */
  readonly undoes?: RegExp
  /** Whether the tool's SQLite reads a double-quoted word that names nothing as a string. */
  readonly allowsQuotedStrings?: boolean
  /** The comments that begin a section, without their dashes. */
  readonly sections?: { readonly up: RegExp; readonly down: RegExp }
  readonly history?: HistoryTable
}

export const drizzleTable = '__drizzle_migrations'
export const numberedName = /^[Vm]?\d/
const folderPerMigration = /\/migration\.sql$/

export const conventions: readonly Convention[] = [
  {
    tool: 'Drizzle',
    marker: /^meta\/_journal\.json$/,
    journal: 'meta/_journal.json',
    history: { table: drizzleTable, records: ({ hash }, each) => hasDigest(each, 'sha256', hash) },
  },
  { tool: 'Drizzle 1.0', marker: /^\d[^/]*\/snapshot\.json$/, runs: folderPerMigration },
  {
    tool: 'Prisma',
    marker: /^migration_lock\.toml$/,
    allowsQuotedStrings: true,
    runs: folderPerMigration,
    history: {
      table: '_prisma_migrations',
      current: (rows) => rows.filter((row) => typeof row['rolled_back_at'] !== 'string'),
      records: (row, each) =>
        row['finished_at'] !== null && hasDigest(each, 'sha256', row['checksum']),
    },
  },
  {
    tool: 'wrangler',
    runs: /^[^/]+\.sql$/,
    history: { table: 'd1_migrations', records: ({ name }, { file }) => name === file },
  },
  {
    tool: 'dbmate',
    runs: /^\d[^/]*\.sql$/,
    keysOff: true,
    outsideTransaction: /migrate:up.*\btransaction:false/i,
    sections: { up: /^migrate:up\b/i, down: /^migrate:down\b/i },
    history: {
      table: 'schema_migrations',
      // golang-migrate uses the same table, and marks a failed migration as dirty.
      records: ({ version, dirty }, each) => dirty !== '1' && hasVersion(each, version),
    },
  },
  {
    tool: 'golang-migrate',
    names: /^0\d{5}_[^/]*\.up\.sql$/,
    runs: /^\d+_[^/]*\.up\.sql$/,
    keysOff: true,
  },
  {
    tool: 'goose',
    runs: /^\d+_[^/]*\.(sql|go)$/,
    keysOff: true,
    outsideTransaction: /\+goose\s+NO TRANSACTION/i,
    sections: { up: /^\+goose\s+up\b/i, down: /^\+goose\s+down\b/i },
    history: {
      table: 'goose_db_version',
      // The last row of a version counts. Version 0 is the empty database.
      current: (rows) =>
        [...new Map(rows.map((row) => [row['version_id'], row])).values()].filter(
          (row) => row['is_applied'] === '1' && row['version_id'] !== '0',
        ),
      records: (row, each) => hasVersion(each, row['version_id']),
    },
  },
  {
    tool: 'Flyway',
    marker: /^V\d[\d._]*__.*\.sql$/,
    runs: /^(V\d[\d._]*(__[^/]*)?|R__[^/]*)\.(sql|java|kt)$/i,
    keysOff: true,
    outsideTransaction: /\bPRAGMA\s+foreign_keys\b/i,
    hasPlaceholders: true,
    undoes: /^U\d[\d._]*(__|\.sql$)/,
    history: {
      table: 'flyway_schema_history',
      records: ({ script, success }, { file }) => success === '1' && script === file,
    },
  },
  {
    tool: 'sqlx',
    names: /^\d+_[^/]*\.up\.sql$/,
    runs: /^\d+_[^/]*\.sql$/,
    history: {
      table: '_sqlx_migrations',
      records: ({ success, checksum }, each) =>
        success === '1' && hasDigest(each, 'sha384', checksum),
    },
  },
  {
    tool: 'Diesel',
    // Only with its timestamp: a folder of no tool may also have `001_NAME/up.sql`, and keeps its foreign keys.
    names: /^(\d{4}-\d\d-\d\d-\d{6}|\d{14})[^/]*\/up\.sql$/,
    runs: /\/up\.sql$/,
    keysOff: true,
    outsideTransaction: /^\s*run_in_transaction\s*=\s*false/m,
    history: {
      table: '__diesel_schema_migrations',
      records: ({ version }, { name }) => version === name.replace(/_.*|-/g, ''),
    },
  },
  {
    tool: 'sql-migrate',
    keysOff: true,
    outsideTransaction: /\+migrate\s+up\s+notransaction/i,
    sections: { up: /^\+migrate\s+up\b/i, down: /^\+migrate\s+down\b/i },
  },
  {
    tool: 'Play',
    runs: /^\d+\.sql$/,
    keysOff: true,
    hasPlaceholders: true,
    sections: { up: /^!Ups\b/i, down: /^!Downs\b/i },
  },
  {
    tool: 'MyBatis',
    keysOff: true,
    hasPlaceholders: true,
    sections: { up: /^\/\/\s*@DO\b/i, down: /^\/\/\s*@UNDO\b/i },
  },
]

/** The tool may have read the file with other line ends. */
function hasDigest({ text }: Migration, algorithm: string, digest: unknown): boolean {
  if (text === null) return false
  const unix = normalizeText(text)
  return [text, unix, unix.replaceAll('\n', '\r\n')].some(
    (variant) => createHash(algorithm).update(variant).digest('hex') === digest,
  )
}

const hasVersion = ({ name }: Migration, version: string | null | undefined): boolean =>
  typeof version === 'string' && /^0*(\d+)/.exec(name)?.[1] === version.replace(/^0+(?=\d)/, '')
