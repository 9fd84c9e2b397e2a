import { existsSync } from 'node:fs'
import path from 'node:path'

import { deletedMs } from '../../control-plane/apply-partition.js'
import type { ControlPartition } from '../../control-plane/control-state.js'
import { diskFiles } from '../../snapshot/files.js'
import { removeWithVolumes } from '../partitions/volumes.js'
import type { UnusedCopy } from '../recovery/copy-guard.js'

/** One of the partitions that have had a name. */
export type Creation = Pick<ControlPartition, 'name' | 'created'>

/** How long the files of a deleted partition are kept: a little longer than it can be brought back. */
const trashMs = deletedMs + 60 * 60 * 1000

/** `trash/` in a data directory: the files of partitions that were deleted or moved away. Every step is durable, and safe to repeat. */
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
    if (!existsSync(place)) return
    await diskFiles.makeDirectory(this.#directory)
    await diskFiles.move(place, this.#pathOf(`${Date.now()}-${created}-${name}`))
  }

  /** A partition that was deleted by mistake, or that is back on this node, goes on with the files that it had. */
  async restore({ name, created }: Creation): Promise<void> {
    const place = path.join(this.#dataDir, name)
    if (existsSync(place)) return
    const newest = await this.find({ name, created })
    if (newest !== undefined) await diskFiles.move(newest, place)
  }

  /** The directory of the newest copy that this node could go on with. */
  async find({ name, created }: Creation): Promise<string | undefined> {
    const copies = (await this.#copies()).filter(
      (each) => each.partition === name && each.created === created,
    )
    const newest = copies.at(-1)?.directory
    const replica = newest === undefined ? null : await replicaOf(newest)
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
      if (name.startsWith('0-removed-')) await removeWithVolumes(this.#pathOf(name))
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

/** Null if the log does not say: opening it finds out what is wrong. */
async function replicaOf(directory: string): Promise<number | null> {
  try {
    const bytes = await diskFiles.read(path.join(directory, 'identity.json'))
    return Number((JSON.parse(String(bytes)) as { replica: string }).replica)
  } catch {
    return null
  }
}
