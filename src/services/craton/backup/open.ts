import { existsSync, readFileSync, statSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { CratonError } from '../core/errors.js'
import type { Entry } from '../core/state.js'
import { keysFileOf, openArchive } from './archive.js'
import { parseKeys } from './forget.js'
import { keysName, manifestName } from './manifest.js'
import { openStore } from './stores.js'

/** An unpacked backup. */
export interface OpenBackup {
  /** Holds `log/`, `state.ndjson` and `BACKUP.json`. */
  readonly directory: string
  readonly keys: readonly Entry[]
  /** Where later backups of the same log may be. */
  readonly folders: readonly string[]
}

/** Opens an archive or a destination of `stream`, with the keys that belong to it.
 *  @param folder an empty directory to unpack into.
 *  @throws not_found, invalid_request. */
export async function openBackup(
  source: string,
  folder: string,
  keysFile: string | undefined,
): Promise<OpenBackup> {
  const isArchive = !source.includes('://') && existsSync(source) && statSync(source).isFile()
  if (isArchive) await openArchive(source, folder)
  else await openStore(source).copyTo(folder)
  const ownKeys = isArchive ? keysFileOf(source) : path.join(folder, keysName)
  const file = keysFile ?? ownKeys
  if (!existsSync(path.join(folder, manifestName))) {
    throw new CratonError('not_found', `there is no backup at ${source}: it has no ${manifestName}`)
  }
  if (!existsSync(file)) {
    throw new CratonError('not_found', `the keys of the backup are not at ${file}; say --keys FILE`)
  }
  const local = source.startsWith('file://') ? fileURLToPath(source) : source
  const places = [
    local.includes('://') ? ownKeys : local,
    ...(keysFile === undefined ? [] : [keysFile]),
  ]
  return {
    directory: folder,
    keys: parseKeys(readFileSync(file, 'utf8'), file),
    folders: places.map((place) => path.dirname(path.resolve(place))),
  }
}
