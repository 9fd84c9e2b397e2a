import { padColumns } from '../toolkit/table.js'
import type { Output } from './output.js'

/** Columns separated by spaces: readable, and easy to cut with awk.
 *  @param rightAligned columns that hold numbers. */
export function formatTable(
  head: readonly string[],
  rows: readonly (readonly string[])[],
  output: Output,
  rightAligned: readonly string[] = [],
): string {
  const lines = [head.map((title) => output.bold(title)), ...rows]
  return padColumns(lines, (column) => rightAligned.includes(head[column] ?? ''))
    .map((cells) => ` ${cells.slice(0, head.length).join('   ')} `)
    .join('\n')
}
