import { isNoSpaceError } from 'clustor/service'

/** Whether a system call has failed. LevelDB's errors count once `Database` has translated them. */
export const isDiskError = (error: unknown): error is NodeJS.ErrnoException =>
  error instanceof Error && 'syscall' in error

export const isOutOfSpace = (error: unknown): error is NodeJS.ErrnoException =>
  isDiskError(error) && isNoSpaceError(error)

/** An error like those of `node:fs`, by which the engine decides whether a replica may return. */
export const diskError = (
  code: 'EIO' | 'ENOSPC',
  syscall: string,
  message: string,
  options?: ErrorOptions,
): Error => Object.assign(new Error(message, options), { code, syscall })

/** Like `Promise.all`, but waits for every sync, so that none still uses a descriptor that the caller closes. */
export async function allSyncs(syncs: readonly Promise<void>[]): Promise<void> {
  await Promise.allSettled(syncs)
  await Promise.all(syncs)
}
