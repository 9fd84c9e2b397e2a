/** SQLite goes on reading a file that was deleted or moved. These functions make such a reader fail with SQLITE_NOTADB, instead of
 *  returning old rows for ever. They never fail for a reason of their own: the replica matters more than its readers. */
import { constants, statSync } from 'node:fs'
import { copyFile, open, rename, rm } from 'node:fs/promises'
import type { FileHandle } from 'node:fs/promises'
import { dirname } from 'node:path'

import { freeBytesAt } from '../../os/free-space.js'
import { syncDirectory } from '../../os/replace-file.js'

/** Covers the header of a database with its change counter, and that of the index of a write-ahead log. */
const headerBytes = 100

/** Call it while this process has no connection of its own to the file. @param unlink deletes or replaces the file. */
export async function cuttingOffReaders(path: string, unlink: () => Promise<void>): Promise<void> {
  // The index comes last, because its change makes a reader of a write-ahead log drop its cache.
  const main = await openSole(path)
  const wal = await openSole(`${path}-wal`)
  const index = await openSole(`${path}-shm`)
  try {
    await unlink()
    if (main === null || !(await isUnlinked(main))) return
    await spoil(main, (file) => file.write(Buffer.alloc(headerBytes, 0xff), 0, headerBytes, 0))
    await spoil(wal, (file) => file.truncate(0))
    // Readers have mapped the index into memory, so it must keep its size.
    await spoil(index, (file) => file.write(Buffer.alloc(headerBytes), 0, headerBytes, 0))
  } finally {
    for (const file of [main, wal, index]) await file?.close().catch(() => undefined)
  }
}

/** Replaces a database that was set aside with a copy of itself, which no reader has open. */
export async function keepWithoutReaders(path: string): Promise<void> {
  const copy = `${path}.copy`
  if (!isSole(path)) return
  try {
    const { size } = statSync(path)
    if ((await freeBytesAt(path)) < 2 * size) return
    await cuttingOffReaders(path, async () => {
      for (const file of [`${path}-wal`, path]) {
        if (statSync(file, { throwIfNoEntry: false }) === undefined) continue
        await copyFile(file, copy, constants.COPYFILE_FICLONE)
        await using written = await open(copy, 'r+')
        await written.sync()
        await rename(copy, file)
      }
      await rm(`${path}-shm`, { force: true })
      await syncDirectory(dirname(path))
    })
  } catch {
    await rm(copy, { force: true }).catch(() => undefined)
  }
}

/** A file with a second name is somebody's backup. Windows neither replaces nor moves a file that a reader has open. */
function isSole(path: string): boolean {
  try {
    return process.platform !== 'win32' && statSync(path).nlink === 1
  } catch {
    return false
  }
}

const openSole = async (path: string): Promise<FileHandle | null> =>
  isSole(path) ? await open(path, 'r+').catch(() => null) : null

const isUnlinked = (file: FileHandle): Promise<boolean> =>
  file.stat().then(
    ({ nlink }) => nlink === 0,
    () => false,
  )

async function spoil(
  file: FileHandle | null,
  write: (file: FileHandle) => Promise<unknown>,
): Promise<void> {
  if (file !== null && (await isUnlinked(file))) await write(file).catch(() => undefined)
}
