import { createRequire } from 'node:module'
import type stringWidth from 'string-width'
import { outputField } from './terminal.js'

type Rows = readonly (readonly string[])[]

/** Lays out users' text in columns, `gap` spaces apart. */
export const formatTable = (rows: Rows, gap: number): string =>
  padColumns(rows.map((row) => row.map(outputField)))
    .map((row) => row.join(' '.repeat(gap)).trimEnd())
    .join('\n')

/** Pads each cell to the width that the widest cell of its column has in a terminal. */
export function padColumns(
  rows: Rows,
  isRightAligned: (column: number) => boolean = () => false,
): string[][] {
  const widths: number[] = []
  for (const row of rows) {
    for (const [column, cell] of row.entries())
      widths[column] = Math.max(widths[column] ?? 0, widthOf(cell))
  }
  return rows.map((row) =>
    widths.map((width, column) => {
      const cell = row[column] ?? ''
      const padding = ' '.repeat(width - widthOf(cell))
      return isRightAligned(column) ? padding + cell : cell + padding
    }),
  )
}

let unicodeWidth: typeof stringWidth | undefined

/** The Unicode tables are loaded on first use, so that commands start without them. */
function widthOf(text: string): number {
  if (/^[ -~]*$/.test(text)) return text.length
  if (unicodeWidth === undefined) {
    const require = createRequire(import.meta.url)
    unicodeWidth = (require('string-width') as { default: typeof stringWidth }).default
  }
  return unicodeWidth(text)
}
