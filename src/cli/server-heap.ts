/** The sizes of V8's heap in a process that is nothing but a node (docs/explanation/performance.md). */
import { PerformanceObserver } from 'node:perf_hooks'
import { getHeapSpaceStatistics, getHeapStatistics } from 'node:v8'

import { maySet, setUnlessGiven } from './v8-flags.js'

/** One of the young generation's two halves of 4 MiB, less its page headers. In a smaller one, the Buffers of a batch live long
 *  enough to need a full collection. */
const semiSpaceBytesMin = 3.9 * 2 ** 20
/** The garbage that the old generation may collect, within `growthPercents` of its live size. */
const garbageBytes = 64 * 2 ** 20
/** Dead Buffers count against that room, and each time that it is used up costs a full collection. */
const growthPercents = { min: 50, max: 300 }

/** Null unless the young generation may grow. */
let collections: PerformanceObserver | null = null

export function tuneServerHeap(): void {
  limitGarbage()
  setYoungGrowth(1)
}

/** Call it every few seconds: the live size changes, and V8 shrinks the young generation of an idle process. */
export function adjustServerHeap(): void {
  limitGarbage()
  // Deno reports no collections.
  if ('deno' in process.versions || !maySet('semi-space')) return
  if (collections !== null || !isYoungSmall()) return
  setYoungGrowth(2)
  collections = new PerformanceObserver(endYoungGrowth)
  collections.observe({ type: 'gc' })
}

function endYoungGrowth(): void {
  if (isYoungSmall()) return
  setYoungGrowth(1)
  collections?.disconnect()
  collections = null
}

function limitGarbage(): void {
  const wanted = Math.round((100 * garbageBytes) / getHeapStatistics().used_heap_size)
  const percent = Math.min(growthPercents.max, Math.max(growthPercents.min, wanted))
  setUnlessGiven('--heap-growing-percent', `--heap-growing-percent=${percent}`)
}

/** Dead Buffers stay until the young generation is full, so it should be small. Its maximum cannot be set once V8 runs. */
function setYoungGrowth(factor: 1 | 2): void {
  setUnlessGiven('semi-space', `--semi-space-growth-factor=${factor}`)
}

/** `space_size` cannot tell, because it counts only the pages that are committed at the moment. */
const isYoungSmall = (): boolean =>
  getHeapSpaceStatistics().some(
    ({ space_name: name, space_used_size: used, space_available_size: available }) =>
      name === 'new_space' && used + available < semiSpaceBytesMin,
  )
