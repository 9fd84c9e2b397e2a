/** The only code that moves or deletes the files of a partition. They go to `damaged-<ms>/` or `trash/`, and from there only with the
 *  consent of CopyGuard. Every step is durable, and safe to repeat. */
import { existsSync } from 'node:fs'
import { readdir, readFile, writeFile } from 'node:fs/promises'
import path from 'node:path'

import { deletedMs } from '../../control-plane/apply-partition.js'
import type { ControlPartition } from '../../control-plane/control-state.js'
import { keepWithoutReaders } from '../../machine/storage/outside-readers.js'
import { isPresent } from '../../os/is-present.js'
import { diskFiles } from '../../snapshot/files.js'
import type { Files } from '../../snapshot/files.js'
import { otherOwnerOf } from '../common/letter-case.js'
import { recordedOwnerOf } from '../common/recorded-owner.js'
import { withVolumes } from '../common/volumes.js'
import { nodeFileNames } from '../members/node-file.js'
import type { UnusedCopy } from './copy-origin.js'
import {
  isAsideName,
  readReplacedFile,
  replacedFileName,
  writeReplacedFile,
} from './replaced-file.js'
import type { ReplacedLog } from './replaced-file.js'

/** One of the partitions that have had a name. */
export type Creation = Pick<ControlPartition, 'name' | 'created'>

/** How long the files of a deleted partition are kept: a little longer than it can be brought back. */
const trashMs = deletedMs + 60 * 60 * 1000

const newAsideName = (): string => `damaged-${Date.now()}`

/** A program that has the partition's database open must not go on reading the copy that was set aside. */
const endReaders = (aside: string): Promise<void> =>
  keepWithoutReaders(path.join(aside, 'machine', 'state.db'))

/** The directories `damaged-<ms>/`. */
export async function listAside(dataDir: string): Promise<string[]> {
  return (await diskFiles.list(dataDir)).filter(isAsideName).map((name) => path.join(dataDir, name))
}

/** The partitions in one of those. A whole node that was set aside has its own files there too. */
export async function listCopiesIn(aside: string): Promise<string[]> {
  const names = await diskFiles.list(aside)
  return names.filter((name) => !name.endsWith('.json') && name !== nodeFileNames.bases)
}

/** Removes the directory of a partition, or one with several of them; what names the other volumes goes last. */
export async function removeCopies(directory: string): Promise<void> {
  for (const each of await withVolumes(directory)) await diskFiles.remove(each)
}

/** Puts the partitions of a node that is not running aside, and who it was, so that it joins its cluster anew. Nothing is removed.
 *  @returns the directory in which everything is, `damaged-<ms>`. */
export async function setAside(dataDir: string): Promise<string> {
  const aside = path.join(dataDir, newAsideName())
  await diskFiles.makeDirectory(aside)
  const names = await readdir(dataDir)
  const logs = names.filter((name) => existsSync(path.join(dataDir, name, 'identity.json')))
  const { copy, original, bases } = nodeFileNames
  // `node.json` is unreadable without its base, so that must be on both sides while it moves.
  if (names.includes(bases)) await copyFiles(path.join(dataDir, bases), path.join(aside, bases))
  // Who it was goes last: after a crash in between it is still known that these files are nobody's any more.
  for (const name of [...logs, 'restored.json', copy, original]) {
    if (names.includes(name)) await diskFiles.move(path.join(dataDir, name), path.join(aside, name))
  }
  if (names.includes(bases)) await diskFiles.remove(path.join(dataDir, bases))
  for (const name of logs) await endReaders(path.join(aside, name))
  return aside
}

async function copyFiles(from: string, to: string): Promise<void> {
  await diskFiles.makeDirectory(to)
  for (const name of await diskFiles.list(from)) {
    const content = await diskFiles.read(path.join(from, name))
    if (content !== null) await diskFiles.replace(path.join(to, name), content.toString())
  }
}

/** Gives a closed partition the files in `staged`. @returns the directory in which its own ones are, `damaged-<ms>`. */
export async function swapIn(dataDir: string, partition: string, staged: string): Promise<string> {
  const [directory, aside] = [path.join(dataDir, partition), path.join(dataDir, newAsideName())]
  await diskFiles.makeDirectory(aside)
  if (isPresent(directory)) await diskFiles.move(directory, path.join(aside, partition))
  await diskFiles.move(staged, directory)
  await endReaders(path.join(aside, partition))
  return aside
}

/** Sets the files of a closed partition aside, so that its log begins anew.
 *  @throws what the file system says; the next `readReplacedLog` goes on then. */
export async function replaceLog(
  dataDir: string,
  partition: string,
  release: Omit<ReplacedLog, 'moving'>,
  files: Files = diskFiles,
): Promise<void> {
  const directory = path.join(dataDir, partition)
  await files.makeDirectory(directory)
  // Without a log, the state machine's directory is that of the machine which is about to start.
  const hasFiles = (await files.list(directory)).some(
    (name) => name !== replacedFileName && name !== 'machine',
  )
  await writeReplacedFile(files, directory, {
    ...release,
    moving: hasFiles ? newAsideName() : null,
  })
  await readReplacedLog(dataDir, partition, files)
}

/** Completes a replacement that a crash has interrupted. @returns and @throws as readReplacedFile. */
export async function readReplacedLog(
  dataDir: string,
  partition: string,
  files: Files = diskFiles,
): Promise<ReplacedLog | null> {
  const directory = path.join(dataDir, partition)
  const found = await readReplacedFile(files, directory)
  if (typeof found?.moving !== 'string') return found
  const aside = path.join(dataDir, found.moving, partition)
  await files.makeDirectory(path.dirname(aside))
  await files.makeDirectory(aside)
  for (const name of await files.list(directory)) {
    if (name !== replacedFileName)
      await files.move(path.join(directory, name), path.join(aside, name))
  }
  await endReaders(aside)
  const moved = { ...found, moving: null }
  await writeReplacedFile(files, directory, moved)
  return moved
}

/** Lets the replica in a directory vote with what it has: after a forced recovery nobody gives the rest back. */
export const endReplacement = (directory: string): Promise<void> =>
  diskFiles.remove(path.join(directory, replacedFileName))

/** `trash/` in a data directory: the files of partitions that were deleted or moved away. */
export class Trash {
  readonly #dataDir: string
  readonly #directory: string
  readonly #replica: (() => number) | undefined

  /** @param replica the node's id: the log of another one is never restored. */
  constructor(dataDir: string, replica?: () => number) {
    this.#replica = replica
    this.#dataDir = dataDir
    this.#directory = path.join(dataDir, 'trash')
  }

  async put({ name, created }: Creation): Promise<void> {
    const place = path.join(this.#dataDir, name)
    if (!isPresent(place) || otherOwnerOf(this.#dataDir, name) !== null) return
    await diskFiles.makeDirectory(this.#directory)
    await diskFiles.move(place, this.#pathOf(`${Date.now()}-${created}-${name}`))
  }

  /** A partition that was deleted by mistake, or that is back on this node, goes on with the files that it had. */
  async restore({ name, created }: Creation): Promise<void> {
    const place = path.join(this.#dataDir, name)
    if (isPresent(place)) return
    const newest = await this.find({ name, created })
    if (newest !== undefined) await diskFiles.move(newest, place)
  }

  /** The directory of the newest copy that this node could go on with. */
  async find({ name, created }: Creation): Promise<string | undefined> {
    const copies = (await this.#copies()).filter(
      (each) => each.partition === name && each.created === created,
    )
    const newest = copies.at(-1)?.directory
    const replica = newest === undefined ? null : recordedOwnerOf(newest).replica
    const isOfEarlierId = replica !== null && replica !== (this.#replica?.() ?? replica)
    return isOfEarlierId ? undefined : newest
  }

  /** The copies that have waited for more than a day. */
  async expired(nowMs: number): Promise<readonly UnusedCopy[]> {
    return (await this.#copies()).filter(({ sinceMs }) => sinceMs < nowMs - trashMs)
  }

  /** Removes the expired copies that may go. */
  async empty(nowMs: number, mayGo: (copy: UnusedCopy) => Promise<boolean>): Promise<void> {
    for (const copy of await this.expired(nowMs)) {
      if (!(await mayGo(copy))) continue
      // Under this name, what a crash leaves half removed is never restored.
      await diskFiles.move(
        copy.directory,
        this.#pathOf(`0-removed-${path.basename(copy.directory)}`),
      )
    }
    for (const name of await diskFiles.list(this.#directory)) {
      if (name.startsWith('0-removed-')) await removeCopies(this.#pathOf(name))
    }
  }

  async #copies(): Promise<readonly (UnusedCopy & { readonly sinceMs: number })[]> {
    return (await diskFiles.list(this.#directory)).flatMap((name) => {
      const [, sinceMs, created, partition] = /^(\d+)-(\d+)-(.+)$/.exec(name) ?? []
      if (partition === undefined) return []
      const directory = this.#pathOf(name)
      return {
        partition,
        directory,
        clusterId: null,
        created: Number(created),
        sinceMs: Number(sinceMs),
      }
    })
  }

  #pathOf(name: string): string {
    return path.join(this.#directory, name)
  }
}

/** Moves the machine's files of a closed replica away, so that it begins without any. @returns where they are, in `damaged-<ms>`. */
export async function moveStateAside(dataDir: string, partition: string): Promise<string> {
  const aside = await makeAside(dataDir, partition)
  await moveMachine(path.join(dataDir, partition), aside)
  return aside
}

/** Undoes `moveStateAside`, and deletes the files that the machine has made since. */
export async function putStateBack(
  dataDir: string,
  partition: string,
  aside: string,
): Promise<void> {
  const machine = path.join(dataDir, partition, 'machine')
  await diskFiles.remove(machine)
  await diskFiles.move(path.join(aside, 'machine'), machine)
  await diskFiles.remove(aside)
  // Another partition may have been set aside in the same millisecond.
  const shared = path.dirname(aside)
  if ((await diskFiles.list(shared)).length === 0) await diskFiles.remove(shared)
}

async function makeAside(dataDir: string, partition: string): Promise<string> {
  const aside = path.join(dataDir, newAsideName(), partition)
  await diskFiles.makeDirectory(path.dirname(aside))
  await diskFiles.makeDirectory(aside)
  return aside
}

async function moveMachine(directory: string, aside: string): Promise<void> {
  const machine = path.join(directory, 'machine')
  if (isPresent(machine)) await diskFiles.move(machine, path.join(aside, 'machine'))
  await endReaders(aside)
}

/** Says why a state was set aside. */
export const outvotedFileName = 'outvoted.txt'

/** Sets the machine's files of a closed replica aside, with a copy of its snapshot. The log stays.
 *  @param adopt runs before those files go, so that a crash leaves the replica one state or the other. */
export async function setStateAside(
  dataDir: string,
  partition: string,
  {
    cause,
    snapshot,
    adopt,
  }: {
    readonly cause: string
    readonly snapshot: string | undefined
    readonly adopt: () => Promise<unknown>
  },
): Promise<void> {
  const aside = await makeAside(dataDir, partition)
  await diskFiles.replace(path.join(aside, outvotedFileName), cause)
  if (snapshot !== undefined) {
    for (const name of await diskFiles.list(snapshot)) {
      await writeFile(path.join(aside, name), await readFile(path.join(snapshot, name)), {
        mode: 0o600,
      })
    }
  }
  await adopt()
  await moveMachine(path.join(dataDir, partition), aside)
}
