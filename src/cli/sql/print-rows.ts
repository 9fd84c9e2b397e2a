/** The result of a statement as a table, CSV or JSON. Integers keep all their digits. */
import { printable } from '../../base/control-characters.js'
import { jsonLine } from '../../base/json-line.js'
import { isBytes } from '../../base/values.js'
import type { ScriptResult, SqlValue } from '../../database/tasks/script.js'
import type { Output } from '../output.js'
import { formatTable } from '../tables.js'

export async function printRows(
  { columns, rows }: ScriptResult,
  format: 'table' | 'csv' | 'escaped-csv' | 'json',
  output: Output,
): Promise<void> {
  if (format === 'table') {
    const cells = rows.map((row) =>
      row.map((value) => printable(value === null ? 'NULL' : textOf(value))),
    )
    output.line(formatTable(columns.map(printable), cells, output))
  } else if (format === 'escaped-csv') {
    await printCsv(
      [columns, ...rows].map((row) => row.map(escapeFormula)),
      output,
    )
  } else if (format === 'csv') {
    await printCsv([columns, ...rows], output)
    if ([columns, ...rows].some((row) => row.some(isFormula))) output.note(formulaWarning)
  } else {
    // A join may give two columns one name.
    const keys = columns.map((name, at) =>
      jsonLine(columns.indexOf(name) === at ? name : `${name}:${at + 1}`),
    )
    const objects = rows.map(
      (row) => `{${row.map((value, at) => `${keys[at] ?? ''}:${jsonValue(value)}`).join(',')}}`,
    )
    await output.record(`[${objects.join(',\n')}]`)
  }
}

async function printCsv(rows: readonly (readonly SqlValue[])[], output: Output): Promise<void> {
  for (const row of rows) await output.record(row.map(csvField).join(','))
}

const formulaWarning =
  'warning: a spreadsheet would run some of these cells as formulas; --escape-formulas prevents that'

const isFormula = (value: SqlValue): value is string =>
  typeof value === 'string' && /^(\s*[=+\-@]|[\t\r])/.test(value)

const escapeFormula = (value: SqlValue): SqlValue => (isFormula(value) ? `'${value}` : value)

const textOf = (value: NonNullable<SqlValue>): string =>
  isBytes(value) ? `x'${Buffer.from(value).toString('hex')}'` : String(value)

/** NULL is an empty field, and an empty text is quoted. */
function csvField(value: SqlValue): string {
  if (value === null) return ''
  const text = textOf(value)
  return /^$|[",\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text
}

function jsonValue(value: SqlValue): string {
  if (isBytes(value)) return jsonLine({ base64: Buffer.from(value).toString('base64') })
  return typeof value === 'string' ? jsonLine(value) : String(value).replace('Infinity', '9e999')
}
