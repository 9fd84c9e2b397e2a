import { existsSync } from 'node:fs'
import path from 'node:path'

import { deletedMs } from '../../control-plane/apply-partition.js'
import type { ControlPartition } from '../../control-plane/control-state.js'
import { diskFiles } from '../../snapshot/files.js'
import { removeWithVolumes } from '../partitions/volumes.js'

/** One of the partitions that have had a name. */
export type Creation = Pick<ControlPartition, 'name' | 'created'>

/** How long the files of a deleted partition are kept: a little longer than it can be brought back. */
const trashMs = deletedMs + 60 * 60 * 1000

/** `trash/` in a data directory: the files of partitions that were deleted or moved away. Every step is durable, and safe to repeat. */
export class Trash {
  readonly #dataDir: string
  readonly #directory: string

  constructor(dataDir: string) {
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
    const names = await diskFiles.list(this.#directory)
    const own = names.filter((each) => each.replace(/^\d+-/, '') === `${created}-${name}`)
    const newest = own.sort().at(-1)
    if (newest !== undefined) await diskFiles.move(this.#pathOf(newest), place)
  }

  /** Removes what has waited for more than a day. */
  async empty(nowMs = Date.now()): Promise<void> {
    for (const name of await diskFiles.list(this.#directory)) {
      if (!(Number(name.split('-')[0]) < nowMs - trashMs)) continue
      // Under this name, what a crash leaves half removed is old and is never restored.
      const doomed = this.#pathOf(name.startsWith('0-') ? name : `0-removed-${name}`)
      await diskFiles.move(this.#pathOf(name), doomed)
      await removeWithVolumes(doomed)
    }
  }

  #pathOf(name: string): string {
    return path.join(this.#directory, name)
  }
}
