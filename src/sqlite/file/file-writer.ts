/** Writes a complete, synced database file of some format: from a peer, a backup, or a file of another format. */
import { open, rm, writeFile } from 'node:fs/promises'

import { ClustorError } from '../../base/errors.js'
import { loadAddon } from '../../native/addon.js'
import { toClustorError } from '../../native/native-error.js'
import type { NativePageHost, SealedFormat } from '../../native/pages.js'
import { renameWhenFree } from '../../os/replace-file.js'
import type { SqliteConnection } from '../driver/connection.js'
import { handleOf } from '../driver/extension.js'
import type { Driver } from '../driver/extension.js'
import { outcomeOf } from '../driver/sql-errors.js'
import { quoteText } from '../driver/sql-statements.js'
import { ThreadConnection } from '../driver/thread-connection.js'

export type Chunks = AsyncIterable<Uint8Array> | Iterable<Uint8Array>

/** How to seal a file. */
export interface Sealing {
  readonly pages: NativePageHost
  readonly format: SealedFormat
  /** Throws to end the work. */
  readonly assertWanted: () => void
}

/** sqlite.org/fileformat2.html, section 1.3. */
const header = { bytes: 100, magic: 'SQLite format 3\0', reservedBytesAt: 20 }
const sealBytes = 32
const chunkBytes = 1024 * 1024
/** Windows refuses while a virus scanner has the file open. */
export const removal = { force: true, recursive: true, maxRetries: 6 }

/** What can be done with a database, by its first bytes. Unknown bytes are a driver's own encryption, or nothing at all. */
export function kindOfStart(start: Uint8Array): 'has-room' | 'lacks-room' | 'unknown' {
  const magic = Buffer.from(start.subarray(0, header.magic.length)).toString('latin1')
  if (start.length < header.bytes || magic !== header.magic) return 'unknown'
  return start[header.reservedBytesAt] === sealBytes ? 'has-room' : 'lacks-room'
}

/** Reads the header of a database, and gives all of its chunks back. */
export async function peekHeader(chunks: Chunks): Promise<{ start: Uint8Array; all: Chunks }> {
  const source = (async function* (): AsyncGenerator<Uint8Array, void> {
    yield* chunks
  })()
  let start = Buffer.alloc(0)
  while (start.length < header.bytes) {
    const next = await source.next()
    if (next.done === true) break
    start = Buffer.concat([start, next.value])
  }
  async function* all(): AsyncGenerator<Uint8Array, void> {
    yield start
    yield* source
  }
  return { start, all: all() }
}

export async function writePlain(path: string, chunks: Chunks): Promise<void> {
  await using handle = await open(path, 'w', 0o600)
  for await (const chunk of chunks) await handle.appendFile(chunk)
  await handle.sync()
}

/** @param chunks of a database whose pages have room for seals. */
export async function writeSealed(path: string, chunks: Chunks, sealing: Sealing): Promise<void> {
  await writeFile(path, '', { mode: 0o600 })
  await seal(path, chunks, sealing)
}

/** Seals a plain file whose pages have room for that. */
export const sealInPlace = (path: string, sealing: Sealing): Promise<void> =>
  seal(path, chunksOf(path), sealing)

/** @param chunks of a database whose pages lack that room. They are on the disk unencrypted for a while, as at their source. */
export async function writeSealedWithRoom(
  path: string,
  chunks: Chunks,
  driver: Driver,
  sealing: Sealing,
): Promise<void> {
  const plain = `${path}.plain`
  try {
    await writePlain(plain, chunks)
    // A plain copy is better than none. The node converts it later, and reports that failure.
    await copySealed({ from: plain, to: path }, driver, sealing).catch(() =>
      renameWhenFree(plain, path),
    )
  } finally {
    await rm(plain, removal)
    await removeSideFiles(plain)
  }
}

/** Makes a sealed copy of a plain file whose pages have no room for seals. Nothing may write to that file meanwhile. */
export async function copySealed(
  { from, to }: { readonly from: string; readonly to: string },
  driver: Driver,
  sealing: Sealing,
): Promise<void> {
  const source = driver.connect(from)
  try {
    await copyWithRoom(source, to, sealing.assertWanted)
  } finally {
    source.close()
  }
  await sealInPlace(to, sealing)
}

/** `VACUUM INTO` keeps the row ids. */
async function copyWithRoom(
  source: SqliteConnection,
  to: string,
  assertWanted: () => void,
): Promise<void> {
  await writeFile(to, '', { mode: 0o600 })
  const thread = ThreadConnection.open(source, { access: 'write', assertWanted })
  try {
    thread?.exec('PRAGMA synchronous = OFF')
    thread?.reserveRoomForSeals()
    if ((await thread?.run(`VACUUM INTO ${quoteText(to)}`)) !== undefined) return
  } catch (error) {
    if (error instanceof ClustorError || outcomeOf(error) !== 'rejection') throw error
  } finally {
    thread?.close()
  }
  // The schema needs the program's functions or collations, which only the event loop has.
  await writeFile(to, '')
  const handle = handleOf(source)
  if (handle !== undefined) loadAddon().sqlite.reserveRoomForSeals(handle)
  source.prepare('VACUUM INTO ?').run(to)
}

/** Removes a database's journal and write-ahead log. */
export async function removeSideFiles(path: string): Promise<void> {
  for (const suffix of ['-wal', '-shm', '-journal']) await rm(path + suffix, removal)
}

async function seal(path: string, chunks: Chunks, sealing: Sealing): Promise<void> {
  const { pages } = loadAddon()
  const native = async <Value>(call: () => Value): Promise<Awaited<Value>> => {
    try {
      return await call()
    } catch (error) {
      throw toClustorError(error)
    }
  }
  const writer = await native(() => pages.openWriter(sealing.pages, path, sealing.format))
  try {
    for await (const chunk of chunks) {
      sealing.assertWanted()
      await native(() => pages.write(writer, chunk))
    }
    await native(() => pages.write(writer, null))
  } finally {
    pages.closeWriter(writer)
  }
}

async function* chunksOf(path: string): AsyncGenerator<Uint8Array, void> {
  await using handle = await open(path, 'r')
  for (let offset = 0; ; offset += chunkBytes) {
    const { buffer, bytesRead } = await handle.read(Buffer.alloc(chunkBytes), 0, chunkBytes, offset)
    if (bytesRead > 0) yield buffer.subarray(0, bytesRead)
    if (bytesRead < chunkBytes) return
  }
}
