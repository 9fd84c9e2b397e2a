import { loadAddon } from '../native/addon.js'
import { adjustServerHeap } from './server-heap.js'

const intervalsMs = { min: 5_000, max: 30_000 }
/** A large heap takes longer to trim, and is then trimmed less often. */
const timeShareMax = 1 / 5_000

/** For a process that is nothing but a node. The allocator would keep what V8's compiler threads and each burst of writes have freed. */
export function keepMemoryTrimmed(delayMs = intervalsMs.min): void {
  const trim = (): void => {
    adjustServerHeap()
    const startMs = performance.now()
    loadAddon().trimMemory()
    const fairMs = (performance.now() - startMs) / timeShareMax
    keepMemoryTrimmed(Math.min(intervalsMs.max, Math.max(intervalsMs.min, fairMs)))
  }
  setTimeout(trim, delayMs).unref()
}
