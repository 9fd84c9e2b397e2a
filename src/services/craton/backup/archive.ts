import { createReadStream, createWriteStream, existsSync, rmSync } from 'node:fs'
import path from 'node:path'
import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { createGunzip, createGzip } from 'node:zlib'
import { packTar, unpackTar } from 'modern-tar/fs'
import type { TarSource } from 'modern-tar/fs'
import { CratonError } from '../core/errors.js'
import { currentName } from '../store/segments.js'
import type { BackupManifest } from './manifest.js'
import { manifestName, manifestOf, stateName, toLines } from './manifest.js'
import { sizeOfWholeAppends, stateAt } from './rewind.js'
import { measureLog, readSource } from './source.js'
import { renameDurably, writeDurably } from '../store/durable.js'

/** Writes a backup at one position: an archive, and the keys beside it.
 *  @param position the last one in it; undefined: the newest. The backup ends earlier if it would split an append.
 *  @throws position_ahead. */
export async function createArchive(
  dataDirectory: string,
  output: string,
  position: number | undefined,
): Promise<BackupManifest> {
  const source = await readSource(dataDirectory, (position ?? Infinity) + 1)
  const wanted = position === undefined ? source.size : position + 1
  if (wanted > source.size) {
    const message = `position ${position ?? ''} is ahead of the log, whose last synced position is ${source.size - 1}`
    throw new CratonError('position_ahead', message)
  }
  const logDirectory = path.join(dataDirectory, 'log')
  const size = sizeOfWholeAppends(source, wanted, logDirectory)
  const { keys, state, cursors } = stateAt(source, size)
  const manifest = manifestOf(source.identity, size, { ...measureLog(logDirectory, size), cursors })
  await writeArchive(output, [
    ...manifest.segments.map((segment) => segmentSource(logDirectory, segment)),
    text(stateName, toLines(state)),
    text(manifestName, `${JSON.stringify(manifest, null, 2)}\n`),
  ])
  writeDurably(keysFileOf(output), toLines(keys))
  return manifest
}

/** `X.keys` beside `X.tar.gz`. */
export const keysFileOf = (archive: string): string =>
  archive.replace(/(\.tar\.gz|\.tgz)?$/, '.keys')

/** Unpacks an archive into a directory. @throws invalid_request when it is none. */
export async function openArchive(archive: string, directory: string): Promise<void> {
  try {
    await pipeline(createReadStream(archive), createGunzip(), unpackTar(directory))
  } catch (error) {
    const { message } = error as Error
    throw new CratonError('invalid_request', `${archive} is no whole backup: ${message}`)
  }
}

async function writeArchive(output: string, sources: readonly TarSource[]): Promise<void> {
  const partial = `${output}.part`
  try {
    await pipeline(packTar(sources), createGzip({ level: 1 }), createWriteStream(partial))
    renameDurably(partial, output)
  } catch (error) {
    rmSync(partial, { force: true })
    throw error
  }
}

/** A segment up to its last byte that counts. It may have been sealed since it was measured. */
function segmentSource(
  logDirectory: string,
  { name, bytes }: BackupManifest['segments'][number],
): TarSource {
  const sealed = path.join(logDirectory, name)
  const file = existsSync(sealed) ? sealed : path.join(logDirectory, currentName)
  const content = bytes === 0 ? Readable.from([]) : createReadStream(file, { end: bytes - 1 })
  return { type: 'stream', target: `log/${name}`, size: bytes, content }
}

const text = (target: string, content: string): TarSource => ({ type: 'content', target, content })
