import {
  accessSync,
  constants,
  createReadStream,
  createWriteStream,
  existsSync,
  rmSync,
  statSync,
} from 'node:fs'
import { writeFile } from 'node:fs/promises'
import path from 'node:path'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { createGunzip, createGzip } from 'node:zlib'
import { packTar, unpackTar } from 'modern-tar/fs'
import type { TarSource } from 'modern-tar/fs'
import { CratonError } from '../core/errors.js'
import { currentName } from '../store/segments.js'
import type { BackupManifest } from './manifest.js'
import { formatManifest, manifestName, manifestOf, stateName } from './manifest.js'
import { sizeOfWholeAppends, stateAt } from './rewind.js'
import { concatEntries, formatEntries } from './entries.js'
import { keysAt } from './key-files.js'
import { measureLog, requireRoot } from './measure.js'
import { readSource, readState, reportBackup } from './source.js'
import { openStore, readChunks } from './stores.js'
import { renameDurably } from '../store/durable.js'

/** Writes a backup at one position: an archive, and the keys beside it.
 *  @param position the last one in it; undefined: the newest. The backup ends earlier if it would split an append.
 *  @throws position_ahead; not_found and invalid_request for a place that cannot take the archive. */
export async function createArchive(
  dataDirectory: string,
  output: string,
  position: number | undefined,
): Promise<BackupManifest> {
  checkOutput(output)
  const source = await readSource(dataDirectory, position === undefined ? undefined : position + 1)
  const wanted = position === undefined ? source.size : position + 1
  if (wanted > source.size) {
    const message = `position ${position ?? ''} is ahead of the log, whose last synced position is ${source.size - 1}`
    throw new CratonError('position_ahead', message)
  }
  const logDirectory = path.join(dataDirectory, 'log')
  const size = sizeOfWholeAppends(source, wanted, logDirectory)
  const { state, cursors } = stateAt(source, size)
  const measured = measureLog(logDirectory, size)
  await requireRoot(dataDirectory, size, measured.root)
  const manifest = manifestOf(source.identity, size, { ...measured, cursors })
  // A tar header has the size of its file, so the state is written out first.
  const stateFile = `${output}.state.part`
  try {
    const ids = readState(dataDirectory, { part: 'ids', from: size })
    await writeFile(stateFile, formatEntries(concatEntries([state], ids)), { mode: 0o600 })
    await writeArchive(`${output}.part`, [
      ...manifest.segments.map((segment) =>
        streamed(`log/${segment.name}`, segment.bytes, readSegment(logDirectory, segment)),
      ),
      streamed(stateName, statSync(stateFile).size, readChunks(stateFile)),
      { type: 'content', target: manifestName, content: formatManifest(manifest) },
    ])
    const { dir, base } = path.parse(path.resolve(keysFileOf(output)))
    await openStore(dir).put(base, formatEntries(keysAt(source, size)))
    renameDurably(`${output}.part`, output)
  } finally {
    for (const file of [stateFile, `${output}.part`]) rmSync(file, { force: true })
  }
  await reportBackup(dataDirectory, { kind: 'snapshot', position: manifest.position })
  return manifest
}

/** Otherwise the error would name a temporary file. */
function checkOutput(output: string): void {
  const folder = path.dirname(output)
  if (!isFolder(folder))
    throw new CratonError(
      'not_found',
      `there is no folder ${folder}; create it, or name another --output`,
    )
  if (isFolder(output))
    throw new CratonError(
      'invalid_request',
      `${output} is a folder; give --output the name of a file`,
    )
  try {
    accessSync(folder, constants.W_OK)
  } catch {
    throw new CratonError(
      'invalid_request',
      `the folder ${folder} is not writable; name another --output`,
    )
  }
}

const isFolder = (place: string): boolean => existsSync(place) && statSync(place).isDirectory()

/** `X.keys` beside `X.tar.gz`. */
export const keysFileOf = (archive: string): string =>
  archive.replace(/(\.tar\.gz|\.tgz)?$/, '.keys')

/** Unpacks an archive into a directory. @throws invalid_request when it is none. */
export async function openArchive(archive: string, directory: string): Promise<void> {
  try {
    await pipeline(createReadStream(archive), createGunzip(), unpackTar(directory))
  } catch (error) {
    const { message } = error as Error
    throw new CratonError('invalid_request', `${archive} is not a complete backup: ${message}`)
  }
}

const writeArchive = (file: string, sources: readonly TarSource[]): Promise<void> =>
  pipeline(packTar(sources), createGzip({ level: 1 }), createWriteStream(file))

/** A segment up to its last byte that counts. It may have been sealed since it was measured. */
async function* readSegment(
  logDirectory: string,
  { name, bytes }: BackupManifest['segments'][number],
): AsyncGenerator<Buffer> {
  const sealed = path.join(logDirectory, name)
  const file = existsSync(sealed) ? sealed : path.join(logDirectory, currentName)
  if (bytes > 0) yield* createReadStream(file, { end: bytes - 1 }) as AsyncIterable<Buffer>
}

function streamed(target: string, size: number, chunks: AsyncIterable<Buffer>): TarSource {
  if (size === 0) return { type: 'content', target, content: '' }
  return { type: 'stream', target, size, content: Readable.from(chunks, { objectMode: false }) }
}
