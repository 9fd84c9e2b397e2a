import { getHeapStatistics } from 'node:v8'

const idleMs = 250
/** Less garbage than this is not worth a collection, which takes about 10 ms. */
const garbageBytesMin = 2 * 1024 * 1024

/** Collects a thread's garbage when it falls idle. V8 collects only while it allocates, so every idle database would keep the
 *  garbage of its last requests. The process needs the flag `--expose-gc`. */
export class IdleCollection {
  readonly #timer = setTimeout(() => {
    this.#collect()
  }, idleMs).unref()
  #liveBytes = 0

  noteWork(): void {
    this.#timer.refresh()
  }

  #collect(): void {
    if (usedBytes() < this.#liveBytes + garbageBytesMin) return
    globalThis.gc?.()
    this.#liveBytes = usedBytes()
  }
}

const usedBytes = (): number =>
  getHeapStatistics().used_heap_size + process.memoryUsage().arrayBuffers
