import { escapeHtml } from '../html/escape-html.js'
import { formatPage, tableOf } from '../html/page.js'
import { latencyChart, rateChart } from './charts.js'
import { formatAppendReport, rowName } from './format.js'
import type { AppendRow } from './rows.js'
import type { AppendReport } from './run.js'

/** The report as one page that needs nothing from elsewhere: tables and curves, light and dark. */
export function formatAppendPage(report: AppendReport): string {
  const { notes, tables } = formatAppendReport(report)
  const groups = groupsOf(report.rows)
  return formatPage('clustor bench append', [
    ...notes.map((note) => `<p>${escapeHtml(note)}</p>`),
    ...[...groups].flatMap(([title, rows]) => sectionOf(title, rows)),
    ...tables.filter(({ rows }) => rows.length > 0).map(tableOf),
  ])
}

/** Rows by payload and batch: what may stand in one chart. */
function groupsOf(rows: readonly AppendRow[]): Map<string, AppendRow[]> {
  const groups = new Map<string, AppendRow[]>()
  for (const row of rows) {
    const title = `${bytesText(row.payloadBytes)}, ${row.batch === 1 ? 'one entry an append' : `batches of ${row.batch}`}`
    groups.set(title, [...(groups.get(title) ?? []), row])
  }
  return groups
}

/** `256 B`, `4 KiB`, `1 MiB`. */
function bytesText(bytes: number): string {
  if (bytes >= 2 ** 20 && bytes % 2 ** 20 === 0) return `${bytes / 2 ** 20} MiB`
  if (bytes >= 2 ** 10 && bytes % 2 ** 10 === 0) return `${bytes / 2 ** 10} KiB`
  return `${bytes} B`
}

function sectionOf(title: string, rows: readonly AppendRow[]): string[] {
  const concurrencies = [...new Set(rows.map(({ concurrency }) => concurrency))]
  const names = [...new Set(rows.map(rowName))]
  return [
    `<section><h2>${escapeHtml(title)}</h2>`,
    '<div class="charts">',
    rateChart('Appends per second', rows, names, ({ appendsPerSecond }) => appendsPerSecond),
    rateChart('Flushes per second', rows, names, ({ syncsPerSecond }) => syncsPerSecond),
    ...concurrencies.map((concurrency) =>
      latencyChart(
        `Latency, ${concurrency} ${concurrency === 1 ? 'appender' : 'appenders'}`,
        rows.filter((row) => row.concurrency === concurrency),
        names,
      ),
    ),
    '</div></section>',
  ]
}
