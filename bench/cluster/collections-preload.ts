/** Loaded into a node of `clustor bench cluster`: see collections.ts. */
import { appendFile } from 'node:fs'
import { constants, PerformanceObserver } from 'node:perf_hooks'

const file = new URL(import.meta.url).searchParams.get('file') ?? ''

new PerformanceObserver((list) => {
  for (const entry of list.getEntries()) {
    const { kind } = Reflect.get(entry, 'detail') as { readonly kind: number }
    // Before the node has made its directory, nothing is measured.
    if (kind === constants.NODE_PERFORMANCE_GC_MAJOR) appendFile(file, '.', () => undefined)
  }
}).observe({ entryTypes: ['gc'] })
