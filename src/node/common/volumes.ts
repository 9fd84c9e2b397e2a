/** Logs and snapshots on other volumes than the data directory: `walDir` and `snapshotDir`.
 *
 *  A partition has a directory on each, whose name is never used again and stands in its `current.json`. So putting a partition
 *  aside, or into the trash, stays one rename within the data directory. */
import { createHash, randomBytes } from 'node:crypto'
import { existsSync, statSync } from 'node:fs'
import { copyFile, readdir, stat } from 'node:fs/promises'
import { basename, dirname, join, resolve } from 'node:path'

import { ClustorError } from '../../base/errors.js'
import type { NodeConfig } from '../../config/node-config.js'
import { isPresent } from '../../os/is-present.js'
import { readablePaths } from '../../os/pinned-paths.js'
import { readCurrent, writeCurrent } from '../../snapshot/current-file.js'
import { diskFiles } from '../../snapshot/files.js'
import type { Current } from '../../wal/current-log.js'

export type Volumes = Pick<NodeConfig, 'walDir' | 'snapshotDir'>

const kinds = [
  { setting: 'walDir', field: 'walVolume', partsOf: ({ log }: Current) => [log] },
  { setting: 'snapshotDir', field: 'snapshotVolume', partsOf: () => ['snapshots', 'incoming'] },
] as const

type Kind = (typeof kinds)[number]

/** Every directory that a node writes to. */
export const directoriesOf = ({ dataDir, walDir, snapshotDir }: NodeConfig): readonly string[] =>
  [dataDir, walDir, snapshotDir].filter((directory) => directory !== null)

/** Brings a partition to the volumes that the settings name, before it is opened. What it has in the data directory is copied,
 *  and removed there once `current.json` names the copy.
 *  @param assertUnused called before anything is changed; throws while another process has the partition open.
 *  @throws ERR_INVALID_ARGUMENT when it is on another volume already; ERR_LOG_CORRUPT when its directory there is gone. */
export async function placeOnVolumes(
  directory: string,
  volumes: Volumes,
  assertUnused: () => Promise<void>,
): Promise<void> {
  let current = await readCurrent(diskFiles, directory)
  for (const kind of kinds) {
    const recorded = current[kind.field]
    const volume = volumes[kind.setting] ?? (recorded === undefined ? null : dirname(recorded))
    if (volume === null) continue
    const parts = kind.partsOf(current).filter((part) => isPresent(join(directory, part)))
    const found = recorded === undefined ? null : findOn(resolve(volume), recorded, kind)
    if (found !== recorded) {
      await assertUnused()
      const place = found ?? (await copyTo(resolve(volume), directory, parts))
      current = { ...current, [kind.field]: place }
      await diskFiles.makeDirectory(directory)
      await writeCurrent(diskFiles, directory, current)
    }
    for (const part of parts) await diskFiles.remove(join(directory, part))
  }
}

/** A directory, and those on other volumes that belong to the partitions in it. */
export async function withVolumes(directory: string): Promise<readonly string[]> {
  const isPartition = existsSync(join(directory, 'current.json'))
  const names = isPartition ? ['.'] : await diskFiles.list(directory)
  const places: string[] = []
  for (const name of names) {
    // What was put aside may be damaged in any way.
    const current = await readCurrent(diskFiles, join(directory, name)).catch(() => null)
    places.push(...kinds.flatMap(({ field }) => current?.[field] ?? []))
  }
  return [...places.filter((place) => /-[0-9a-f]{12}$/.test(place)), directory]
}

/** The volume may be mounted elsewhere by now. */
function findOn(volume: string, recorded: string, { setting }: Kind): string {
  const path = join(volume, basename(recorded))
  if (isPresent(path)) return path
  const fields = { setting, path }
  if (existsSync(recorded)) {
    const message = `${setting} is ${volume}, but the files are in ${recorded}: move the contents of ${dirname(recorded)} there while the node is stopped, or change ${setting} back`
    throw new ClustorError('ERR_INVALID_ARGUMENT', message, { fields })
  }
  const message = `${path} is missing: check that the volume of ${setting} is mounted`
  throw new ClustorError('ERR_LOG_CORRUPT', message, { fields })
}

/** @returns the new directory of the partition on the volume. */
async function copyTo(
  volume: string,
  directory: string,
  parts: readonly string[],
): Promise<string> {
  // The next attempt finds what an interrupted one has left, and other nodes on the same volume do not.
  const path = readablePaths(resolve(directory))
  const owner = createHash('sha256').update(path).digest('hex').slice(0, 12)
  const stage = join(volume, `${owner}.part`)
  await diskFiles.remove(stage)
  await copyDurably(directory, stage, parts)
  const place = join(volume, `${basename(directory)}-${randomBytes(6).toString('hex')}`)
  await diskFiles.move(stage, place)
  return place
}

async function copyDurably(from: string, to: string, names: readonly string[]): Promise<void> {
  await diskFiles.makeDirectory(to)
  for (const name of names) {
    const [source, target] = [join(from, name), join(to, name)]
    if ((await stat(source)).isDirectory()) {
      await copyDurably(source, target, await readdir(source))
    } else {
      await copyFile(source, target)
      await diskFiles.settle(target)
    }
  }
  await diskFiles.settle(to)
}

/** Null if that cannot be told. */
export function deviceOf(directory: string): number | null {
  try {
    return statSync(directory).dev
  } catch {
    return null
  }
}
