import { isDeepStrictEqual } from 'node:util'

import type { NodeConfig } from '../../config/node-config.js'
import type { KeyRow } from '../../control-plane/administration.js'
import { asClustorError } from '../../transport/wire/control-codec.js'
import { keyEpochsOf } from '../../wal/key-epochs.js'
import type { KeyEpochs } from '../../wal/key-epochs.js'
import { KeyRing } from '../../wal/key-ring.js'
import type { TaskGroup } from '../common/task-group.js'

/** What the keys of a node need from it. */
export interface NodeKeysPorts {
  readonly config: NodeConfig
  /** The program's own ring; absent: that of `keysFile`, if there is one. */
  readonly given: KeyRing | undefined
}

const lookAgainMs = 10_000

/** The keys of a node's logs, and the epoch that `_control` wants it to write with (docs/guide/keys.md). */
export class NodeKeys {
  readonly #ports: NodeKeysPorts
  /** Rings of the key file. A snapshot under way may still use an earlier one, so they are zeroed at the end. */
  readonly #read: KeyRing[] = []
  #given: KeyRing | undefined
  #ring: KeyRing | undefined
  /** What the logs got last; null before anything was given to open logs. */
  #installed: KeyEpochs | null = null
  #giveToLogs: ((ring: KeyRing) => Promise<void>) | undefined
  #epoch = 0
  #problem: string | null = null
  #changing: Promise<unknown> = Promise.resolve()

  /** @throws as KeyRing.fromFile. */
  constructor(ports: NodeKeysPorts) {
    this.#ports = ports
    this.#given = ports.given
    this.#ring = ports.given ?? this.#readFile()
    if (this.#ring !== undefined && ports.given === undefined) this.#read.push(this.#ring)
  }

  /** Why the node does not write with the epoch of the cluster; null while it does. */
  get problem(): string | null {
    return this.#problem
  }

  /** The ring that logs are opened with. @param epoch of the cluster when the node ran last; 0 for none. */
  ringOf(epoch = 0): KeyRing | undefined {
    if (epoch > 0) this.#ring = this.#ring?.withActive(both(epoch))
    return this.#ring
  }

  /** @param giveToLogs is called with every later ring. */
  start(tasks: TaskGroup, giveToLogs: (ring: KeyRing) => Promise<void>): void {
    this.#giveToLogs = giveToLogs
    tasks.every('read its key file', lookAgainMs, () => {
      if (this.#problem !== null) this.#changing = this.#load()
    })
  }

  /** `_control` names an epoch. */
  follow(epoch = 0): void {
    if (epoch <= this.#epoch) return
    this.#epoch = epoch
    this.#changing = this.#load()
  }

  /** See Node.rotateKeys. */
  replace(ring: KeyRing): Promise<void> {
    return this.#inTurn(async () => {
      await this.#install(ring.withActive(both(this.#epoch)))
      this.#given = ring
    })
  }

  /** What the node writes with, and what its key file or ring holds by now. */
  async row(): Promise<KeyRow> {
    const { activeDek, activeMac } = this.#installed ?? (await keyEpochsOf(this.#ring))
    using file = this.#readFile()
    const { fingerprints } = await keyEpochsOf(this.#given ?? file)
    return {
      node: this.#ports.config.nodeId,
      active: activeDek || activeMac,
      fingerprints,
      problem: this.#problem,
    }
  }

  /** Lets the node read what is written under new epochs, before any node writes with them. */
  async prepare(): Promise<KeyRow> {
    await this.#inTurn(() => this.#reload())
    return { ...(await this.row()), fingerprints: this.#installed?.fingerprints ?? {} }
  }

  async close(): Promise<void> {
    await this.#changing
    for (const ring of this.#read) ring.dispose()
  }

  async #load(): Promise<void> {
    await this.#inTurn(() => this.#reload()).catch((error: unknown) => {
      this.#problem = asClustorError(error).message
    })
  }

  async #reload(): Promise<void> {
    const active =
      this.#epoch > 0 ? both(this.#epoch) : (this.#installed ?? (await keyEpochsOf(this.#ring)))
    const file = this.#readFile()
    const ring = (this.#given ?? file)?.withActive(active)
    try {
      const found = await keyEpochsOf(ring)
      const lacks = this.#epoch > 0 && !(this.#epoch in found.fingerprints)
      if (ring !== undefined && !lacks && !isDeepStrictEqual(found, this.#installed))
        await this.#install(ring)
      this.#problem = lacks ? `its keys lack epoch ${this.#epoch}` : null
    } finally {
      if (file !== undefined && this.#ring === ring) this.#read.push(file)
      else file?.dispose()
    }
  }

  async #install(ring: KeyRing): Promise<void> {
    const epochs = await keyEpochsOf(ring)
    await this.#giveToLogs?.(ring)
    this.#ring = ring
    this.#installed = epochs
  }

  #inTurn(change: () => Promise<void>): Promise<void> {
    const changed = this.#changing.then(change)
    this.#changing = changed.catch(() => undefined)
    return changed
  }

  #readFile(): KeyRing | undefined {
    const { keysFile, options } = this.#ports.config
    if (keysFile === null || this.#given !== undefined) return undefined
    return KeyRing.fromFile(keysFile, { allowPlain: options.allowPlainSegments })
  }
}

const both = (epoch: number): Omit<KeyEpochs, 'fingerprints'> => ({
  activeDek: epoch,
  activeMac: epoch,
})
