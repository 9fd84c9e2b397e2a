import type { SimulatedProcess } from './process.js'

const pollMs = 10
/** Above the timeouts of single calls between nodes, which may still be running when a node closes. */
const lingerMsMax = 15_000

/** Resolves when Node.js would exit: no referenced timer of the process is left. Call it when the program has closed everything.
 *  @throws (rejects) if a timer would keep the process alive. */
export async function lastTimer(process: SimulatedProcess): Promise<void> {
  const { scheduler } = process.machine.world
  const endMs = scheduler.nowMs + lingerMsMax
  for (let live = scheduler.liveTimerOf(process); live; live = scheduler.liveTimerOf(process)) {
    if (scheduler.nowMs > endMs) {
      throw new Error(`a timer keeps the process alive after its end: ${String(live.keepsAlive)}`)
    }
    await new Promise<void>((resolve) => scheduler.after(pollMs, process, resolve))
  }
}
