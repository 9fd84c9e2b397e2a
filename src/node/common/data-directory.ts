import { readdir, rm, writeFile } from 'node:fs/promises'
import path from 'node:path'

import { ClustorError } from '../../base/errors.js'
import { isNoSpaceError } from '../../os/no-space.js'
import { makingRoom } from '../../snapshot/disk-error.js'
import { makeDirectories } from '../../os/replace-file.js'
import { Volume } from './volume.js'

/** Makes a node's directory if it is missing, for its owner alone, and proves that it can be written, before anything depends on it.
 *  @param volume of that directory, if a node is going to use it.
 *  @throws ERR_NOT_WRITABLE with path, errno and syscall. */
export async function prepareDataDirectory(
  directory: string,
  volume = new Volume(directory),
): Promise<void> {
  const probe = path.join(directory, '.write_probe')
  try {
    await makeDirectories(path.resolve(directory))
    // Only a node that runs can cut its logs.
    await volume.releaseForStart()
    await makingRoom(
      () => writeFile(probe, 'clustor\n'),
      () => volume.shrink(),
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

/** Makes the directory that belongs to a partition's state machine.
 *  @returns its path. */
export async function machineDirectory(partitionDirectory: string): Promise<string> {
  const directory = path.join(partitionDirectory, 'machine')
  await makeDirectories(directory)
  return directory
}
