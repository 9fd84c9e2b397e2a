import type { ReportTable } from '../cluster/format.js'
import { formatMachine } from '../cluster/machine.js'
import type { Spread } from '../cluster/statistics.js'
import type { ReadReport } from './run.js'

/** The report for people: where it was measured, then figures, then ratios. */
export function formatReadReport(report: ReadReport): {
  readonly notes: readonly string[]
  readonly tables: readonly ReportTable[]
} {
  const { machine, entryCount, payloadBytes, rounds, rows, ratios } = report
  const figuresTable = {
    title: 'median over the rounds, and range',
    head: ['load', 'system', 'entries/s', 'CPU µs/entry', 'bytes read ÷ returned'],
    rows: rows.map(({ load, system, entriesPerSecond, cpuUs, readAmplification }) => [
      load,
      system,
      figure(entriesPerSecond.median),
      withRange(cpuUs),
      readAmplification?.toFixed(2) ?? '',
    ]),
  }
  const ratiosTable = {
    title: 'ratios within each round',
    head: ['load', 'systems', 'CPU time'],
    rows: ratios.map(({ load, system, against, cpu }) => [
      load,
      `${system} ÷ ${against}`,
      withRange(cpu),
    ]),
  }
  const setting = `${entryCount} entries of ${payloadBytes} bytes in the page cache, rounds: ${rounds}`
  return { notes: [formatMachine(machine), setting], tables: [figuresTable, ratiosTable] }
}

const figure = (value: number): string =>
  value.toLocaleString('en-US', { maximumSignificantDigits: 3 })

const withRange = ({ median, min, max }: Spread): string =>
  `${figure(median)} (${figure(min)}–${figure(max)})`
