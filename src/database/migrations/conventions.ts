/** How migration tools lay out their folders and record their histories: docs/reference/migrations.md. */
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
  /** A path that marks a folder as the tool's. The next four fields apply only to such a folder. */
  readonly marker?: RegExp
  /** The path of the file that lists the migrations in their order. */
  readonly journal?: string
  /** The paths that the tool runs as migrations. */
  readonly runs?: RegExp
  /** The paths that undo a migration. */
  readonly undoes?: RegExp
  /** Whether the tool's SQLite reads a double-quoted word that names nothing as a string. */
  readonly allowsQuotedStrings?: boolean
  /** The comments that begin a section, without their dashes. */
  readonly sections?: { readonly up: RegExp; readonly down: RegExp }
  readonly history?: HistoryTable
}

export const drizzleTable = '__drizzle_migrations'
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
    history: { table: 'd1_migrations', records: ({ name }, { file }) => name === file },
  },
  {
    tool: 'dbmate',
    sections: { up: /^migrate:up\b/i, down: /^migrate:down\b/i },
    history: {
      table: 'schema_migrations',
      // golang-migrate uses the same table, and marks a failed migration as dirty.
      records: ({ version, dirty }, each) => dirty !== '1' && hasVersion(each, version),
    },
  },
  {
    tool: 'goose',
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
    runs: /^(V\d|R__)/,
    undoes: /^U\d[\d._]*(__|\.sql$)/,
    history: {
      table: 'flyway_schema_history',
      records: ({ script, success }, { file }) => success === '1' && script === file,
    },
  },
  {
    tool: 'sqlx',
    history: {
      table: '_sqlx_migrations',
      records: ({ success, checksum }, each) =>
        success === '1' && hasDigest(each, 'sha384', checksum),
    },
  },
  {
    tool: 'Diesel',
    history: {
      table: '__diesel_schema_migrations',
      records: ({ version }, { name }) => version === name.replace(/_.*|-/g, ''),
    },
  },
  { tool: 'sql-migrate', sections: { up: /^\+migrate\s+up\b/i, down: /^\+migrate\s+down\b/i } },
  { tool: 'Play', sections: { up: /^!Ups\b/i, down: /^!Downs\b/i } },
  { tool: 'MyBatis', sections: { up: /^\/\/\s*@DO\b/i, down: /^\/\/\s*@UNDO\b/i } },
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
