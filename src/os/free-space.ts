/** How much a file system can still store. */
import { statfsSync } from 'node:fs'
import type { StatsFs } from 'node:fs'
import { statfs } from 'node:fs/promises'

/** Infinity for a file system that reports no size, such as ramfs. */
export const freeBytesOf = ({ blocks, bavail, bsize }: StatsFs): number =>
  blocks === 0 ? Infinity : bavail * bsize

export const freeBytesAt = async (path: string): Promise<number> => freeBytesOf(await statfs(path))

export const freeBytesAtSync = (path: string): number => freeBytesOf(statfsSync(path))
