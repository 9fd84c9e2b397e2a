import { statSync } from 'node:fs'

/** A directory that another process may rename once while it is in use, as a rebuild does with the database that it has built.
 *  A thread has no working directory that would follow it, and Node.js has no `openat`. */
export class MovingDirectory {
  readonly #destination: string
  readonly #inode: bigint
  #path: string

  /** @param destination its path after the move; its present path if it never moves. */
  constructor(path: string, destination: string) {
    this.#path = path
    this.#destination = destination
    this.#inode = statSync(path, { bigint: true }).ino
  }

  /** Runs work with the directory's path, and again if it failed while the directory was renamed. */
  use<Value>(work: (path: string) => Value): Value {
    // The old path may already name the directory of the next rebuild.
    this.#follow()
    try {
      return work(this.#path)
    } catch (error) {
      if (!this.#follow()) throw error
      return work(this.#path)
    }
  }

  /** @returns whether the directory has moved since the last call. */
  #follow(): boolean {
    if (this.#path === this.#destination) return false
    const found = statSync(this.#destination, { bigint: true, throwIfNoEntry: false })
    if (found?.ino !== this.#inode) return false
    this.#path = this.#destination
    return true
  }
}
