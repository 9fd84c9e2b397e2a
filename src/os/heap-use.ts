import { getHeapSpaceStatistics, getHeapStatistics } from 'node:v8'
import { resourceLimits } from 'node:worker_threads'

/** V8 aborts when the old generation is full. Its `heap_size_limit` includes the young one, which is much of a small heap. */
export function heapUse(): { readonly used: number; readonly limit: number } {
  const { used_heap_size: used, heap_size_limit: total } = getHeapStatistics()
  const flags = [process.env['NODE_OPTIONS'] ?? '', ...process.execArgv].join(' ')
  const flag = [...flags.matchAll(/--max[-_]old[-_]space[-_]size[= ](\d+)/g)].at(-1)?.[1]
  const oldBytes = Number(flag ?? resourceLimits.maxOldGenerationSizeMb ?? 0) * 2 ** 20
  const limit = oldBytes > 0 ? Math.min(oldBytes, total) : total
  if (limit === total) return { used, limit }
  const young = getHeapSpaceStatistics().filter(({ space_name: name }) => name === 'new_space')
  return { used: Math.max(0, used - (young[0]?.space_used_size ?? 0)), limit }
}
