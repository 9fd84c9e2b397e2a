import { loadAddon } from '../native/addon.js'

const intervalMsMin = 5_000
/** A large heap takes longer to trim, and is then trimmed less often. */
const timeShareMax = 1 / 5_000

/** For a process that is nothing but a node. The allocator would keep what V8's compiler threads and each burst of writes have freed. */
export function keepMemoryTrimmed(delayMs = intervalMsMin): void {
  const trim = (): void => {
    const startMs = performance.now()
    loadAddon().trimMemory()
    const durationMs = Math.min(performance.now() - startMs, 1_000)
    keepMemoryTrimmed(Math.max(intervalMsMin, durationMs / timeShareMax))
  }
  setTimeout(trim, delayMs).unref()
}
