import { metricTable } from './metrics.js'

/** A metric in the catalog. */
export interface CatalogEntry {
  readonly name: string
  readonly unit: string
  readonly encoding?: string
  readonly read_only?: boolean
  readonly alias_for?: string
}

const units: Readonly<Record<string, string>> = {
  ms: 'ms',
  bytes: 'bytes',
  ratio: 'ratio',
  utilization: 'ratio',
  rate: 'per_second',
}

/** The catalog of what is exported. */
export const buildCatalog = (): readonly CatalogEntry[] =>
  Object.keys(metricTable).map((name) => ({
    name,
    unit: units[name.slice(name.lastIndexOf('_') + 1)] ?? 'count',
    encoding: 'wide_int',
    read_only: false,
  }))

/** A name in `_seconds` may stand in a catalog as an alias for readers of old, never in an export.
 *  @throws naming the first entry that breaks a rule. */
export function checkCatalog(catalog: unknown): void {
  if (!Array.isArray(catalog)) throw new Error('a catalog is a list of metrics')
  const entries = catalog as readonly CatalogEntry[]
  const names = new Set(entries.map(({ name }) => name))
  for (const { name, encoding, read_only: isReadOnly, alias_for: alias } of entries) {
    if (name.endsWith('_ms') && encoding !== 'wide_int') {
      throw new Error(`${name} must have the encoding wide_int`)
    }
    if (!name.endsWith('_seconds')) continue
    if (isReadOnly !== true) throw new Error(`${name} must be read_only: it is an alias`)
    if (alias?.endsWith('_ms') !== true) throw new Error(`${name} needs alias_for, a metric in _ms`)
    if (!names.has(alias))
      throw new Error(`${name} is an alias for ${alias}, which the catalog lacks`)
  }
}
