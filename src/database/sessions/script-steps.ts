import { classify, splitScript } from '../statements/client-sql.js'
import { beyondHeap, heapCosts, requestHeapBytes, tokensFit } from '../statements/memory.js'
import type { Step, StepError } from '../statements/steps.js'

/** A script stops at its first error. Prisma's scripts defer foreign keys just before they turn them off, which makes the first
 *  pragma needless. */
export function scriptSteps(script: string): Step[] | StepError {
  const tooLarge = beyondHeap('the script', 'send it in parts')
  if (!tokensFit(script)) return tooLarge
  const texts: string[] = []
  for (const { text } of splitScript(script))
    if (texts.push(text) * heapCosts.step > requestHeapBytes) return tooLarge
  const isNeedless = (sql: string, at: number): boolean => {
    if (!/defer_foreign_keys/i.test(sql) || classify(sql).kind !== 'set-switch') return false
    const next = classify(texts[at + 1] ?? '')
    return next.kind === 'set-keys' && next.areOff
  }
  return texts
    .filter((sql, at) => !isNeedless(sql, at))
    .map((sql, at) => ({ sql, wants: 'counts', condition: at === 0 || ['ok', at - 1] }))
}
