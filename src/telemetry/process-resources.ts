/** Measures the resources that belong to the process. */
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { totalmem } from 'node:os'

import { heapUse as measureHeap } from '../os/heap-use.js'
import type { ResourceUse } from './resource-table.js'

export const heapUse = (): ResourceUse => ({ resource: 'heap', ...measureHeap() })

/** The limit of the container or control group, or else the memory of the machine. */
export const memoryLimitBytes = (): number =>
  Math.min(process.constrainedMemory() || Infinity, totalmem())

/** Unlike the heap, it includes key-value rows, SQLite's caches and buffers. Empty if no descriptor is left to read it with. */
export function memoryUse(): ResourceUse[] {
  try {
    return [{ resource: 'memory', used: process.memoryUsage.rss(), limit: memoryLimitBytes() }]
  } catch {
    return []
  }
}

/** Counts open file descriptors. Only Linux tells them. */
export class Descriptors {
  /** Remembered, because reading it takes a descriptor. */
  #limit = readLimit()

  use(): ResourceUse[] {
    if (this.#limit === null) return []
    const current = readLimit()
    const limit = (this.#limit = current ?? this.#limit)
    try {
      // Since Linux 6.2 the size is the count. Listing thousands of them would hold the event loop.
      const size = current === null ? 0 : statSync('/proc/self/fd').size
      const used = size || readdirSync('/proc/self/fd').length
      return [{ resource: 'descriptors', used, limit }]
    } catch (error) {
      const isFull = (error as NodeJS.ErrnoException).code === 'EMFILE'
      return isFull ? [{ resource: 'descriptors', used: limit, limit }] : []
    }
  }
}

function readLimit(): number | null {
  try {
    const found = /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8'))
    return found === null ? null : Number(found[1])
  } catch {
    return null
  }
}
