import { chmodSync, chownSync, statSync } from 'node:fs'

/** If this process is root, gives the file `to` the owner, group and mode of `from`, which it is about to replace.
 *  Otherwise a node could no longer read a key that root has renewed. Does nothing if `from` does not exist. */
export function copyAccess(from: string, to: string): void {
  if (process.geteuid?.() !== 0) return
  const stats = statSync(from, { throwIfNoEntry: false })
  if (stats === undefined) return
  chownSync(to, stats.uid, stats.gid)
  chmodSync(to, stats.mode & 0o777)
}
