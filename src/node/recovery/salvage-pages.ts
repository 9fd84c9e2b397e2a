/** Makes a plain SQLite file of a stopped replica's damaged `state.db`, with the writes that only its log has. */
import { constants } from 'node:fs'
import { copyFile, open } from 'node:fs/promises'
import path from 'node:path'

import { ClustorError, isNoSpaceCode, messageOf } from '../../base/errors.js'
import { loneHost } from '../../machine/storage/lone-host.js'
import { loadAddon } from '../../native/addon.js'
import { toClustorError } from '../../native/native-error.js'
import { pageFormats, scanModes } from '../../native/pages.js'
import type { NativePageStore } from '../../native/pages.js'
import { isPresent } from '../../os/is-present.js'
import { inspectReplicaLog } from '../../wal/inspect.js'
import { withKeys } from '../../wal/key-ring.js'
import type { KeyRing } from '../../wal/key-ring.js'
import { applyLoggedPages } from './logged-pages.js'

export interface SalvageOptions {
  readonly keys: KeyRing | undefined
  readonly signal: AbortSignal
  /** An empty directory for the result and for temporary files. */
  readonly scratch: string
}

export interface SalvagedPages {
  /** In the scratch directory. Its lost pages are zeros. */
  readonly file: string
  readonly pageBytes: number
  /** Numbered from 0. */
  readonly lostPages: readonly number[]
  /** What else is missing or doubtful, as sentences. */
  readonly problems: readonly string[]
}

const chunkBytes = 1024 * 1024

/** @param directory of a partition. Its machine's files are only read.
 *  @throws ERR_LOCKED while its node runs; ERR_NOT_FOUND; ERR_KEY_UNKNOWN_EPOCH; ERR_SNAPSHOT_CORRUPT if nothing is readable. */
export async function salvagePages(
  directory: string,
  options: SalvageOptions,
): Promise<SalvagedPages> {
  const copy = await copyDatabase(directory, options)
  const { pages } = loadAddon()
  const asItIs = { file: copy, pageBytes: 0, lostPages: [] }
  try {
    const format = pageFormats[pages.inspect(copy)]
    if (format === 'foreign') {
      const message = `the start of ${path.join(directory, 'machine', 'state.db')} is destroyed, so its pages cannot be read; restore a backup, or run .recover in SQLite's shell on a copy of that file`
      throw new ClustorError('ERR_SNAPSHOT_CORRUPT', message, { fields: { path: directory } })
    }
    if (format !== 'checksummed' && format !== 'encrypted') {
      const problem = 'The file has no checksums, so only damage that SQLite notices is found'
      return { ...asItIs, problems: [problem] }
    }
    const host = loneHost(() => format).pages
    await withKeys(options.keys, (keys) => {
      pages.setKeys(host, keys)
      return Promise.resolve()
    })
    let store: NativePageStore
    try {
      store = pages.open(host, copy, 'salvage')
    } catch (error) {
      if (format === 'encrypted' || toClustorError(error).code !== 'ERR_SNAPSHOT_CORRUPT')
        throw error
      const problem = `The first page is damaged, so the other pages are not checked, and the writes after the last checkpoint are missing`
      return { ...asItIs, problems: [problem] }
    }
    return await salvageStore(store, directory, options).finally(() => pages.close(store))
  } catch (error) {
    throw toClustorError(error)
  }
}

async function copyDatabase(directory: string, { keys, scratch }: SalvageOptions): Promise<string> {
  const [original, copy] = [path.join(directory, 'machine', 'state.db'), path.join(scratch, 'copy')]
  if (!isPresent(original)) {
    const message = `${original} does not exist; check the name of the database, and --data-dir`
    throw new ClustorError('ERR_NOT_FOUND', message, { fields: { path: original } })
  }
  // A log that cannot be read is reported with the writes that it would have added.
  const log = await inspectReplicaLog(directory, { keys }).catch(() => null)
  if (log?.locked === true) {
    const message = `a running node has ${directory} open; stop it first`
    throw new ClustorError('ERR_LOCKED', message, { fields: { path: directory } })
  }
  for (const suffix of ['', '-journal', '-wal']) {
    if (isPresent(original + suffix))
      await copyFile(original + suffix, copy + suffix, constants.COPYFILE_FICLONE)
  }
  return copy
}

async function salvageStore(
  store: NativePageStore,
  directory: string,
  options: SalvageOptions,
): Promise<SalvagedPages> {
  const { pages } = loadAddon()
  const problems: string[] = []
  // Only all stored pages together show an outdated one, and the log may replace some.
  let next = 0
  do {
    options.signal.throwIfAborted()
    next = await pages.scan(store, next, chunkBytes, scanModes.verify)
  } while (next !== 0)
  await applyLoggedPages(store, directory, options).catch((error: unknown) => {
    options.signal.throwIfAborted()
    const { code } = toClustorError(error)
    if (code === 'ERR_LOCKED' || isNoSpaceCode(code) || code.startsWith('ERR_KEY_')) throw error
    problems.push(`The latest writes may be missing: ${messageOf(error)}`)
  })
  const file = path.join(options.scratch, 'pages')
  await writeView(store, file, options.signal)
  const { pageBytes, pageCount, damage, lostPages: bytes = [] } = pages.status(store)
  const found = new Uint32Array(Uint8Array.from(bytes).buffer)
  if (damage !== undefined) problems.push(`Some rows may be outdated, because ${damage}`)
  const salvaged = { file, pageBytes, lostPages: [...found].filter((page) => page < pageCount) }
  await fillLostPages(salvaged, 0)
  return { ...salvaged, problems }
}

async function writeView(store: NativePageStore, file: string, signal: AbortSignal): Promise<void> {
  const { pages } = loadAddon()
  await using handle = await open(file, 'wx', 0o600)
  const view = pages.openView(store, true)
  try {
    for (let offset = 0; ;) {
      signal.throwIfAborted()
      const chunk = await pages.readView(view, offset, chunkBytes)
      if (chunk.length === 0) return
      await handle.appendFile(chunk)
      offset += chunk.length
    }
  } finally {
    pages.closeView(view)
  }
}

export async function fillLostPages(
  { file, pageBytes, lostPages }: Omit<SalvagedPages, 'problems'>,
  byte: number,
): Promise<void> {
  await using handle = await open(file, 'r+')
  const page = Buffer.alloc(pageBytes, byte)
  for (const number of lostPages) await handle.write(page, 0, pageBytes, number * pageBytes)
}
