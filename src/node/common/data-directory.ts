import { readdir, rm, stat, truncate, writeFile } from 'node:fs/promises'
import path from 'node:path'

import { ClustorError } from '../../base/errors.js'
import { freeBytesAt } from '../../os/free-space.js'
import { isNoSpaceError } from '../../os/no-space.js'
import { makingRoom } from '../../snapshot/disk-error.js'
import { makeDirectories } from '../../os/replace-file.js'

/** Makes a node's directory if it is missing, for its owner alone, and proves that it can be written, before anything depends on it.
 *  @throws ERR_NOT_WRITABLE with path, errno and syscall. */
export async function prepareDataDirectory(directory: string): Promise<void> {
  const probe = path.join(directory, '.write_probe')
  try {
    await makeDirectories(path.resolve(directory))
    // Only a node that runs can cut its logs.
    await makeRoomToStart(directory)
    await makingRoom(
      () => writeFile(probe, 'clustor\n'),
      () => shrinkReserve(reserveFileIn(directory)),
    ).catch(async (error: unknown) => {
      if (!isNoSpaceError(error)) throw error
      // The logs of a node that has run before have space to give up, once it has claimed them.
      if ((await readdir(directory)).every((name) => name === path.basename(probe))) throw error
    })
    // Another node that is starting on this directory may have removed the probe.
    await rm(probe, { force: true })
  } catch (cause) {
    const { code, syscall, message } = cause as NodeJS.ErrnoException
    throw new ClustorError(
      'ERR_NOT_WRITABLE',
      `the data directory ${directory} is not writable: ${message}`,
      {
        cause,
        fields: { path: directory, errno: code, syscall },
      },
    )
  }
}

async function makeRoomToStart(directory: string): Promise<void> {
  const file = reserveFileIn(directory)
  if ((await stat(file).catch(() => null)) === null) return
  for (
    let freeBytes = await freeBytesAt(directory);
    freeBytes < startBytes;
    freeBytes += reserveStepBytes
  )
    await shrinkReserve(file)
}

/** What a start needs: for the node's small files, for recovery, and for the entry of a new term. */
export const startBytes = 512 * 1024

/** Space that is given up when the disk is full. */
export const reserveFileIn = (directory: string): string => path.join(directory, '.reserve')

export const reserveStepBytes = 256 * 1024

/** Gives up a piece of it. @returns false when no more than `keptBytes` is left. */
export async function shrinkReserve(file: string, keptBytes = 0): Promise<boolean> {
  const bytes = (await stat(file).catch(() => null))?.size ?? 0
  if (bytes > keptBytes) await truncate(file, Math.max(keptBytes, bytes - reserveStepBytes))
  return bytes > keptBytes
}

/** Makes the directory that belongs to a partition's state machine.
 *  @returns its path. */
export async function machineDirectory(partitionDirectory: string): Promise<string> {
  const directory = path.join(partitionDirectory, 'machine')
  await makeDirectories(directory)
  return directory
}
