import { CratonError } from '../core/errors.js'

/** `BACKUP.json`: what a backup holds. It is written last, so whatever it names is there. */
export interface BackupManifest {
  /** 2 if it has `increment`. */
  readonly format: 1 | 2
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
  /** With this, `segments` and `cursors` have only what is new since the previous manifest. */
  readonly increment?: Increment
}

/** One round of a continuous backup. Its files are never overwritten by a later round. */
export interface Increment {
  /** `NUMBER-RANDOM`: an interrupted round is repeated under the same number. */
  readonly id: string
  readonly previous: string | null
  /** The last segment of the whole backup. */
  readonly last_segment: BackupSegment | null
  /** The changed entries of `state.ndjson`, except for ids. */
  readonly state: Readonly<Record<string, string>>
  /** The files with the event ids of this round. */
  readonly ids: readonly string[]
  /** The ids of earlier days have expired, and their files are deleted. */
  readonly first_day: number
  /** The number of the last round that wrote `keys.ndjson`. Each later one has a file in `keys/`. */
  readonly keys_round: number
  /** Changes with everything that requires writing `keys.ndjson` again; null if every round must. */
  readonly keys_digest: string | null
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
/** In format 1: event ids, the positions of erasures, and cursors. */
export const stateName = 'state.ndjson'
/** The wrapped keys of tenants and streams, the signing key, and the revocations. They stay apart from the records, so that erasing a stream can
 *  remove its key from every backup. */
export const keysName = 'keys.ndjson'

/** The keys of the streams that were written to since `keys.ndjson`. */
export const keysFolder = 'keys'
export const idsFolder = 'ids'
export const incrementsFolder = 'increments'

export const incrementName = (id: string): string => `${incrementsFolder}/${id}.json`
export const addedKeysName = (id: string): string => `${keysFolder}/${id}.ndjson`

/** The number that a file's name begins with: the round of keys, the day of ids, or that of a segment. */
export const numberOf = (name: string): number =>
  Number.parseInt(name.slice(name.lastIndexOf('/') + 1))

export const formatManifest = (manifest: BackupManifest): string =>
  `${JSON.stringify(manifest, null, 2)}\n`

/** @throws log_damaged; invalid_request for the format of a later release. */
export function parseManifest(text: string, name: string): BackupManifest {
  let manifest: { readonly format?: unknown; readonly segments?: unknown } | null = null
  try {
    manifest = JSON.parse(text) as object | null
  } catch {
    // Refused below.
  }
  if (Number(manifest?.format) > 2)
    throw new CratonError(
      'invalid_request',
      `${name} was written by a later release of craton; use that release`,
    )
  if (!Array.isArray(manifest?.segments))
    throw new CratonError('log_damaged', `${name} of the backup is not a valid manifest`)
  return manifest as BackupManifest
}
