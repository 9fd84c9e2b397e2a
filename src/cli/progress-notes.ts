import { jsonLine } from '../base/json-line.js'
import type { Progress } from '../index.js'
import type { Output } from './output.js'
import { formatSize } from './quantities.js'

export const progressMs = 1_000

/** Tells on standard error how far work is, once a second; work that is done sooner says nothing. */
export function progressNotes(
  output: Output,
  flags: { readonly json?: true },
): (progress: Progress) => void {
  let shownMs = performance.now()
  return (progress) => {
    if (performance.now() - shownMs < progressMs) return
    shownMs = performance.now()
    output.note(flags.json ? jsonLine({ progress }) : formatProgress(progress))
  }
}

/** `fetching the snapshot: 1.0 GiB of 4.0 GiB (25 %)` */
export function formatProgress({ step, unit, done, total }: Progress): string {
  const amount = unit === 'bytes' ? formatSize : (count: number): string => `${count} entries`
  if (total === null || total === 0) return `${step}: ${amount(done)}`
  const part = unit === 'bytes' ? formatSize(done) : done
  return `${step}: ${part} of ${amount(total)} (${Math.floor((100 * done) / total)} %)`
}
