/** Decides whether a call's pages may enter the log, before the call is kept (docs/explanation/databases.md, "Disk space"). */
import { setImmediate as nextTurn } from 'node:timers/promises'

import { ClustorError } from '../../base/errors.js'
import type { WriteSize } from '../../native/pages.js'
import type { PageLog } from '../../sqlite/page-log/page-log.js'
import type { WriteCall } from '../../sqlite/page-log/page-writer.js'

/** The disk space of a database's voters. Its promises never reject. */
export interface VoterSpace {
  /** Whether a majority has far more space than so many bytes of pages need. It is a promise only if the voters must be asked. */
  isAmple(pageBytes: number): boolean | Promise<boolean>
  /** Whether nothing speaks against a small write of so many bytes of pages. It waits for no voter. */
  takesSmallWrite(pageBytes: number): boolean
  /** Claims the space for a write of this node. @returns `writeRefused` or `writeNeedsVoter`; null if a majority has it. */
  claim(size: WriteSize): Promise<ClustorError | null>
  /** Call it when a write has filled this node's disk, and has been undone. @returns where another attempt would have more space. */
  findMore(): Promise<'here' | 'elsewhere' | 'nowhere'>
}

/** A write with fewer bytes of pages is small: it is admitted on what is already known about the voters. */
export const largeBytesMin = 1024 * 1024

/** Not even a small write fits. Unlike a write that is too large, a client repeats it, as it does while a log is full. */
export class DisksFull extends ClustorError {}

/** Whether a write is too large for the disks. It then gets a reply, because a client would repeat a rejected proposal, and hold back
 *  its later writes. */
export const isLastingRefusal = (error: ClustorError): boolean =>
  error.code === 'ERR_DISK_FULL' && !(error instanceof DisksFull)

/** Call it after the last commit of a call, and before `keep`.
 *  @returns null if the call may be kept at once. Otherwise the call must stay open until the promise resolves: to null if it may be
 *  kept, or to the error for its caller. The call may have lost its connection guard meanwhile. */
export function admitWrite(
  write: WriteCall,
  log: PageLog,
  space: VoterSpace,
): Promise<ClustorError | null> | null {
  const pageBytes = log.callBytes
  if (pageBytes === 0) return null
  const isAmple =
    pageBytes < largeBytesMin ? space.takesSmallWrite(pageBytes) : space.isAmple(pageBytes)
  if (isAmple === true) return null
  const decide = async (): Promise<ClustorError | null> => {
    const size = (await isAmple) ? null : await measure(write, log)
    return size && space.claim(size)
  }
  return decide()
}

export function writeRefused({ pageBytes }: WriteSize, shortage: string): ClustorError {
  if (pageBytes >= largeBytesMin) return writeTooLarge(shortage)
  const message = `the disks have no room for the write, so nothing was changed: ${shortage}; free that space, or delete data`
  return new DisksFull('ERR_DISK_FULL', message, { fields: { shortage } })
}

export const writeTooLarge = (shortage: string): ClustorError =>
  new ClustorError(
    'ERR_DISK_FULL',
    `the write does not fit on the disks, so nothing was changed: ${shortage}; free that space, or write in smaller transactions`,
    { fields: { shortage } },
  )

export const writeNeedsVoter = (shortage: string): ClustorError =>
  new ClustorError(
    'ERR_UNAVAILABLE',
    `too few connected voters have room for the write, so nothing was changed: ${shortage}; reconnect that voter or free that space, and try again`,
    { outcome: 'not-applied', fields: { shortage } },
  )

/** Null if the call has ended, or its pages cannot be read. Logging them then reports that fault. */
async function measure(write: WriteCall, log: PageLog): Promise<WriteSize | null> {
  const total = { pageBytes: 0, logBytes: 0, unstoredBytes: 0, addedBytes: 0 }
  for (let page = 0; write.isOpen;) {
    const step = log.tryMeasureCall(page)
    if (step === null) break
    total.pageBytes += step.pageBytes
    total.logBytes += step.logBytes
    total.unstoredBytes += step.unstoredBytes
    total.addedBytes += step.addedBytes
    page = step.nextPage
    if (page === 0) return total
    await nextTurn()
  }
  return null
}
