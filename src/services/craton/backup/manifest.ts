import type { Entry } from '../core/state.js'

/** `BACKUP.json`: what a backup holds. It is written last, so whatever it names is there. */
export interface BackupManifest {
  readonly format: 1
  readonly version: string
  readonly cluster_name: string
  readonly node_id: number
  readonly log_key: string
  readonly time: string
  /** The last position in it; -1: none. */
  readonly position: number
  /** Root of the tree over all positions, base64. */
  readonly root: string
  readonly segments: readonly BackupSegment[]
  /** The cursors of that position, by their keys in the state. They stand here, since a stream replaces its files one by one.
   *  Absent if they are not known: `state.ndjson` has later ones then. */
  readonly cursors?: Readonly<Record<string, string>> | undefined
}

export interface BackupSegment {
  readonly name: string
  readonly bytes: number
  readonly sha256: string
}

/** The manifest of a backup of `size` records that is made now. */
export function manifestOf(
  {
    version,
    cluster_name,
    node_id,
    log_key,
  }: Pick<BackupManifest, 'version' | 'cluster_name' | 'node_id' | 'log_key'>,
  size: number,
  log: Pick<BackupManifest, 'root' | 'segments' | 'cursors'>,
): BackupManifest {
  const time = new Date().toISOString()
  return { format: 1, version, cluster_name, node_id, log_key, time, position: size - 1, ...log }
}

/** What to say about a manifest without `cursors`. */
export const laterCursorsWarning =
  'Warning: this backup does not record the cursors of its position. A cursor may have moved with events that the backup lacks, so check each consumer.'

export const manifestName = 'BACKUP.json'
/** Cursors and known ids. */
export const stateName = 'state.ndjson'
/** The wrapped keys of tenants and streams, the signing key, and the revocations. They stay apart from the records, so that erasing a stream can
 *  remove its key from every backup. */
export const keysName = 'keys.ndjson'

const isKey = ([key]: Entry): boolean => /^(founding$|tenant\/|key\/|revoked\/)/.test(key)

/** The part of the replicated state that records do not tell, without what names a position from `size` on. */
export function divideState(
  entries: readonly Entry[],
  size: number,
): { readonly keys: Entry[]; readonly state: Entry[] } {
  const state = entries.flatMap(([key, value]): Entry[] => {
    if (key.startsWith('erasure')) return Number(value) < size ? [[key, value]] : []
    if (key.startsWith('cursor/')) return [[key, String(Math.min(Number(value), size - 1))]]
    if (!key.startsWith('id/')) return []
    return (JSON.parse(value) as { position: number }).position < size ? [[key, value]] : []
  })
  const keys = entries.filter((entry) => isKey(entry) && isOfLog(entry, size))
  return { keys, state }
}

/** Tenants that were made later are not in the backup. */
const isOfLog = ([key, value]: Entry, size: number): boolean =>
  !key.startsWith('tenant/') || (JSON.parse(value) as { position: number }).position <= size

export const toLines = (entries: readonly Entry[]): string =>
  entries.map((entry) => `${JSON.stringify(entry)}\n`).join('')

export const fromLines = (text: string): Entry[] =>
  text
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => JSON.parse(line) as Entry)
