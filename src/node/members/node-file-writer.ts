/** Writes `node.json`. With many partitions, their rows go into a base file, and `node.json` has only those that differ from it.
 *
 *  A base never changes, is durable before `node.json` names it, and is removed only when neither that nor its copy does. So the
 *  rename of `node.json` remains the one step that commits, and a lost base is noticed. */
import { randomUUID } from 'node:crypto'
import { rm } from 'node:fs/promises'
import path from 'node:path'

import { differenceOf } from '../../control-plane/partition-index.js'
import { toCheckedJson } from '../../os/checked-json.js'
import { makingRoom } from '../../snapshot/disk-error.js'
import { diskFiles } from '../../snapshot/files.js'
import type { Volume } from '../common/volume.js'
import { baseFilesIn, nodeFileFormats, nodeFileNames, nodeFilesIn } from './node-file.js'
import type { Belonging, NodeRecord } from './node-file.js'
import { writeTwins } from './twin-files.js'

interface Base {
  readonly id: string
  readonly partitions: Belonging['partitions']
}

/** Fewer partitions need no base. */
const partitionsMin = 64
const partitionsPerMs = 20
const pauseMsMax = 40

export class NodeFileWriter {
  readonly #volume: Volume
  readonly #dataDir: string
  /** Null until this process has written one. */
  #base: Base | null = null
  /** The partitions whose rows in `held` or `logs` may differ from the base. */
  readonly #changed = new Set<string>()

  /** @param volume of the data directory. */
  constructor(volume: Volume) {
    this.#volume = volume
    this.#dataDir = volume.directory
  }

  /** To be called whenever a row of `held` or `logs` changes. */
  noteChange(partition: string): void {
    this.#changed.add(partition)
  }

  /** How long a write should wait for further changes: the more it costs, the more of them share it. */
  pauseMs({ belonging }: NodeRecord): number {
    const pauseMs = Math.floor((belonging?.partitions.length ?? 0) / partitionsPerMs)
    return belonging !== null && needsBase(belonging) ? Math.min(pauseMs, pauseMsMax) : pauseMs
  }

  /** Replaces the file, durably. One call at a time. @throws what the file system says. */
  async write(record: NodeRecord): Promise<void> {
    const [{ belonging }, before] = [record, this.#base]
    const text =
      belonging !== null && needsBase(belonging)
        ? (this.#differenceText(record, belonging) ?? (await this.#rebase(record, belonging)))
        : this.#wholeText(record)
    await writeTwins(this.#volume, nodeFilesIn(this.#dataDir), text)
    const kept = this.#base?.id
    if (kept !== before?.id) await this.#removeBases((id) => id !== kept)
  }

  #wholeText(record: NodeRecord): string {
    const { gates = [], partitions = [] } = record.belonging ?? {}
    const format = gates.length > 0 ? nodeFileFormats.withGates : nodeFileFormats.withoutGates
    this.#base = null
    this.#changed.clear()
    // With many partitions, indentation would be most of it.
    return toCheckedJson({ format, ...record }, partitions.length > 20 ? 0 : 2)
  }

  /** Null if a new base is due. The square root balances the bytes of the differences with those of the bases. */
  #differenceText(record: NodeRecord, belonging: Belonging): string | null {
    if (this.#base === null) return null
    const { removed, added } = differenceOf(this.#base.partitions, belonging.partitions)
    const countMax = 2 * Math.sqrt(belonging.partitions.length)
    if (Math.max(removed.length, added.length, this.#changed.size) > countMax) return null
    const base = { id: this.#base.id, removed: removed.map(({ name }) => name) }
    return textOf({ ...record, belonging: { ...belonging, partitions: added } }, base, [
      ...this.#changed,
    ])
  }

  /** Both texts are made at once, because `held` and `logs` change in place. @returns that of `node.json`. */
  async #rebase(record: NodeRecord, belonging: Belonging): Promise<string> {
    const [dataDir, id, { partitions }] = [this.#dataDir, randomUUID(), belonging]
    const baseText = toCheckedJson({ id, partitions, held: record.held, logs: record.logs }, 0)
    const rest = { ...record, belonging: { ...belonging, partitions: [] } }
    const text = textOf(rest, { id, removed: [] }, [])
    this.#base = null
    this.#changed.clear()
    try {
      await makingRoom(
        () => diskFiles.makeDirectory(path.join(dataDir, nodeFileNames.bases)),
        () => this.#volume.shrink(),
      )
      await writeTwins(this.#volume, baseFilesIn(dataDir, id), baseText)
    } catch (error) {
      await this.#removeBases((other) => other === id)
      throw error
    }
    this.#base = { id, partitions }
    return text
  }

  /** Ignores errors, because the next base removes what is left. */
  async #removeBases(isUnused: (id: string | undefined) => boolean): Promise<void> {
    const directory = path.join(this.#dataDir, nodeFileNames.bases)
    const names = await diskFiles.list(directory).catch(() => [])
    const unused = names.filter((name) => isUnused(name.split('.')[0]))
    await Promise.allSettled(unused.map((name) => rm(path.join(directory, name))))
  }
}

const needsBase = ({ gates, partitions }: Belonging): boolean =>
  partitions.length >= partitionsMin && gates.includes('incremental-metadata')

function textOf(
  record: NodeRecord,
  base: { readonly id: string; readonly removed: readonly string[] },
  changed: readonly string[],
): string {
  const rowsOf = (table: Readonly<Record<string, unknown>>): object =>
    Object.fromEntries(
      changed.map((name) => [name, Object.hasOwn(table, name) ? table[name] : null]),
    )
  const tables = { held: rowsOf(record.held), logs: record.logs && rowsOf(record.logs) }
  return toCheckedJson({ format: nodeFileFormats.withBase, ...record, ...tables, base }, 0)
}
