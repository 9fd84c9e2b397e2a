/** The SQLite files beside its mounts to which an application has written (native/sqlite/mount/local_writes.h). */
import { realpathSync } from 'node:fs'
import { sep } from 'node:path'

import type { MountNote } from './mount-site.js'

/** An application may have a file for each of its users. */
const namedMax = 10

export class LocalDatabases {
  readonly #paths = new Set<string>()
  #hasMore = false

  /** @param path without symbolic links. @param declared absolute paths of files and directories that may be local. */
  add(path: string, declared: readonly string[]): void {
    if (this.#hasMore || this.#paths.has(path)) return
    if (declared.some((each) => isAtOrBelow(path, withoutLinks(each)))) return
    if (this.#paths.size < namedMax) this.#paths.add(path)
    else this.#hasMore = true
  }

  notes(node: string): MountNote[] {
    const noteOn = (subject: string, files: string): MountNote => ({
      code: 'local-database',
      subject,
      sentence: `The application on ${node} writes to ${files}, which is neither replicated nor backed up`,
    })
    const named = Array.from(this.#paths, (path) => noteOn(path, path))
    return this.#hasMore ? [...named, noteOn(node, 'at least one more SQLite file')] : named
  }
}

const isAtOrBelow = (path: string, other: string): boolean =>
  path === other || path.startsWith(other.endsWith(sep) ? other : other + sep)

function withoutLinks(path: string): string {
  try {
    return realpathSync(path)
  } catch {
    return path
  }
}
