import { setTimeout as pause } from 'node:timers/promises'

import { singleFlight } from '../../base/single-flight.js'
import type { Volume } from './volume.js'

interface Space {
  readonly freeBytes: number
  readonly totalBytes: number
}

interface Inodes {
  readonly used: number
  readonly limit: number
}

const lookMs = 10_000
/** Well below the second after which a node that does not report counts as silent. */
const waitMsMax = 250

/** Free space where the data are: of several volumes, on the fullest. A disk that hangs must not hold the event loop, so callers get what the last look found. */
export class DiskSpace {
  /** Of the volume that has the smallest share left; null if none has a fixed number. */
  inodes: Inodes | null = null
  readonly #volumes: readonly Volume[]
  #space: Space | null = null
  #lookedMs = -Infinity

  constructor(...volumes: readonly Volume[]) {
    this.#volumes = volumes
  }

  /** What the last look found; null before the first one. It begins another one when that is old. */
  get space(): Space | null {
    if (performance.now() - this.#lookedMs > lookMs) {
      // A directory that cannot be looked at has troubles that its logs tell.
      this.look().catch(() => undefined)
    }
    return this.#space
  }

  /** Whether less than a fifth is free, as far as is known. */
  get isShort(): boolean {
    const { space } = this
    return space !== null && space.freeBytes < space.totalBytes / 5
  }

  /** What a look finds, or what the last one found if the disk fails or hangs: metrics matter most then. */
  async recent(): Promise<Space | null> {
    await Promise.race([this.look().catch(() => null), pause(waitMsMax, null, { ref: false })])
    return this.#space
  }

  readonly look = singleFlight(async (): Promise<Space> => {
    this.#lookedMs = performance.now()
    const volumes = await Promise.all(this.#volumes.map((volume) => volume.measure()))
    const spaces = volumes.map(({ bavail, blocks, bsize }) => ({
      freeBytes: bavail * bsize,
      totalBytes: blocks * bsize,
    }))
    const inodes = volumes.flatMap(({ files, ffree }) =>
      files > 0 ? { used: files - ffree, limit: files } : [],
    )
    this.inodes = inodes.sort((a, b) => b.used / b.limit - a.used / a.limit)[0] ?? null
    this.#space = spaces.reduce((a, b) => (freeShareOf(b) < freeShareOf(a) ? b : a))
    return this.#space
  })
}

export const freeShareOf = ({ freeBytes, totalBytes }: Space): number => freeBytes / totalBytes
