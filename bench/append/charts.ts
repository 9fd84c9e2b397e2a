import type { Curve, Point } from '../html/chart.js'
import { chart, percentileChart } from '../html/chart.js'
import { rowName } from './format.js'
import type { AppendRow } from './rows.js'

/** A rate over the number of appenders, both on logarithmic axes.
 *  @param names of all rows of the group, so that a name has one colour in all its charts. */
export function rateChart(
  title: string,
  rows: readonly AppendRow[],
  names: readonly string[],
  rate: (row: AppendRow) => number | null,
): string {
  const curves = curvesOf(rows, names, (row) => {
    const y = rate(row)
    return y === null || y <= 0 ? [] : [{ x: Math.log10(row.concurrency), y: Math.log10(y) }]
  })
  const concurrencies = [...new Set(rows.map(({ concurrency }) => concurrency))]
  const ticks = concurrencies.map((count) => ({ at: Math.log10(count), label: String(count) }))
  return chart(title, curves, { label: 'appenders', ticks }, 'per second')
}

/** Latency over the percentile, for rows of one concurrency. */
export function latencyChart(
  title: string,
  rows: readonly AppendRow[],
  names: readonly string[],
): string {
  const series = names.map((name) => ({
    name,
    latencies: rows.filter((row) => rowName(row) === name).flatMap(({ latencies }) => latencies),
  }))
  return percentileChart(title, series)
}

/** One curve for each name, empty where there are no rows. */
function curvesOf(
  rows: readonly AppendRow[],
  names: readonly string[],
  pointsOf: (row: AppendRow) => Point[],
): Curve[] {
  return names.map((name) => ({
    name,
    points: rows
      .filter((row) => rowName(row) === name)
      .flatMap(pointsOf)
      .sort((left, right) => left.x - right.x),
  }))
}
