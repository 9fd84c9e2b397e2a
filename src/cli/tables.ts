import stringWidth from 'string-width'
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
  const columns = head.map((title, column) => {
    const cells = lines.map((line) => line[column] ?? '')
    return align(cells, rightAligned.includes(title) ? 'right' : 'left')
  })
  return lines.map((_, row) => ` ${columns.map((cells) => cells[row]).join('   ')} `).join('\n')
}

function align(cells: readonly string[], side: 'left' | 'right'): string[] {
  const width = cells.reduce((widest, cell) => Math.max(widest, stringWidth(cell)), 0)
  return cells.map((cell) => {
    const gap = ' '.repeat(width - stringWidth(cell))
    return side === 'left' ? cell + gap : gap + cell
  })
}
