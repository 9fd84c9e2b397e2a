/** The errors that a file system can return for a correct call, after the manual pages of Linux and its network and FUSE file systems.
 *
 *  Left out are EINTR, which callers repeat; those that state a fact about a name, such as ENOENT; and those of a wrong argument. */

const ofAnyCall = ['EIO', 'ENOMEM', 'EACCES', 'ESTALE', 'ETIMEDOUT', 'ENOTCONN', 'EBADMSG'] as const
const ofChanges = [...ofAnyCall, 'EROFS', 'EPERM'] as const
const ofGrowth = [...ofChanges, 'ENOSPC', 'EDQUOT'] as const

const errnosByCall = {
  open: [...ofGrowth, 'EMFILE', 'ENFILE', 'EBUSY', 'ENXIO'],
  read: [...ofAnyCall, 'EAGAIN', 'ENXIO'],
  write: [...ofGrowth, 'EFBIG', 'EAGAIN', 'ENXIO'],
  ftruncate: [...ofGrowth, 'EFBIG'],
  fallocate: [...ofGrowth, 'EFBIG'],
  fsync: ofGrowth,
  mkdir: [...ofGrowth, 'EMLINK'],
  link: [...ofGrowth, 'EMLINK'],
  rename: [...ofGrowth, 'EBUSY', 'EMLINK'],
  unlink: [...ofChanges, 'EBUSY'],
  rmdir: [...ofChanges, 'EBUSY'],
  scandir: [...ofAnyCall, 'EMFILE', 'ENFILE'],
} as const

export type Errno = (typeof errnosByCall)[keyof typeof errnosByCall][number]

/** One that many calls can return is listed as often. */
export const errnos: readonly Errno[] = Object.values(errnosByCall).flat()

/** @returns the error of a fault if the call can return it, and otherwise EIO. */
export function errnoOf(syscall: string, fault: Errno): Errno {
  const table: Partial<Record<string, readonly Errno[]>> = errnosByCall
  const possible: readonly Errno[] = table[syscall] ?? ofAnyCall
  return possible.includes(fault) ? fault : 'EIO'
}
