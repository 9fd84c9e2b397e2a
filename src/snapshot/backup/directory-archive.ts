/** An archive in a directory. That may be a network mount, so no call to it runs on libuv's pool, and each ends with its signal. */
import { randomUUID } from 'node:crypto'
import { dirname, join } from 'node:path'

import { renameWhenFree } from '../../os/replace-file.js'
import { unlessMissing } from '../files.js'
import { DirectoryWork } from './directory-work.js'
import type { CallFiles } from './file-calls.js'

/** Files that one call measures. */
const statsMax = 64

export class DirectoryArchive {
  readonly #root: string
  readonly #work = new DirectoryWork()

  constructor(root: string) {
    this.#root = root
  }

  put(key: string, bytes: Uint8Array, signal?: AbortSignal): Promise<void> {
    const path = join(this.#root, key)
    return this.#work.run(async (call, abandoned) => {
      await call('makeDirectories', [dirname(path)])
      abandoned.throwIfAborted()
      // An old leader and a new one may write the same object.
      const part = `${path}.${randomUUID()}.part`
      try {
        await call('write', [part], bytes)
        abandoned.throwIfAborted()
      } catch (error) {
        await unlessMissing(call('remove', [part]), null)
        throw error
      }
      await renameWhenFree(part, path, (...paths) => call('rename', paths))
      await call('syncDirectory', [dirname(path)])
    }, signal)
  }

  get(key: string, signal?: AbortSignal): Promise<Buffer | null> {
    const path = join(this.#root, key)
    return this.#work.run((call) => unlessMissing(call('read', [path]), null), signal)
  }

  list(
    prefix: string,
    signal?: AbortSignal,
    onSize?: (key: string, bytes: number) => void,
  ): Promise<readonly string[]> {
    return this.#work.run(async (call, abandoned) => {
      const directory = prefix.slice(0, prefix.lastIndexOf('/') + 1)
      const below = await this.#keysBelow(directory, call, abandoned)
      const keys = below.filter((key) => key.startsWith(prefix)).sort()
      for (let at = 0; onSize !== undefined && at < keys.length; at += statsMax) {
        const batch = keys.slice(at, at + statsMax)
        const paths = batch.map((key) => join(this.#root, key))
        const sizes = await call('measure', paths)
        abandoned.throwIfAborted()
        for (const [position, key] of batch.entries()) {
          // A concurrent prune may have removed it.
          const bytes = sizes[position] ?? -1
          if (bytes >= 0) onSize(key, bytes)
        }
      }
      return keys
    }, signal)
  }

  remove(key: string, signal?: AbortSignal): Promise<void> {
    return this.#work.run(async (call, abandoned) => {
      await unlessMissing(call('remove', [join(this.#root, key)]), null)
      for (let parent = dirname(key); parent !== '.'; parent = dirname(parent)) {
        abandoned.throwIfAborted()
        try {
          await call('removeDirectory', [join(this.#root, parent)])
        } catch {
          // The directory still holds other objects.
          return
        }
      }
    }, signal)
  }

  /** A concurrent prune may remove any of the directories. */
  async #keysBelow(directory: string, call: CallFiles, abandoned: AbortSignal): Promise<string[]> {
    const found = await unlessMissing(call('list', [join(this.#root, directory)]), null)
    abandoned.throwIfAborted()
    if (found === null) return []
    const names = found.files.filter((name) => !name.endsWith('.part'))
    const keys = [names.map((name) => directory + name)]
    for (const name of found.directories)
      keys.push(await this.#keysBelow(`${directory}${name}/`, call, abandoned))
    return keys.flat()
  }
}
