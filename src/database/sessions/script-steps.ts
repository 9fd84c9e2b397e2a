import { classify, splitScript } from '../statements/client-sql.js'
import type { Step } from '../statements/steps.js'

/** A script stops at its first error. Prisma's scripts defer foreign keys just before they turn them off, which makes the first
 *  pragma needless. */
export function scriptSteps(script: string): Step[] {
  const texts = splitScript(script).map(({ text }) => text)
  const isNeedless = (sql: string, at: number): boolean => {
    if (classify(sql).kind !== 'defer-keys') return false
    const next = classify(texts[at + 1] ?? '')
    return next.kind === 'set-keys' && next.areOff
  }
  return texts
    .filter((sql, at) => !isNeedless(sql, at))
    .map((sql, at) => ({ sql, wants: 'counts', condition: at === 0 || ['ok', at - 1] }))
}
