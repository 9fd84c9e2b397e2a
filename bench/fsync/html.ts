import { percentileChart } from '../html/chart.js'
import { escapeHtml } from '../html/escape-html.js'
import { formatPage, tableOf } from '../html/page.js'
import { distributionChart, timelineChart } from './charts.js'
import { figuresTable, loopName, notesOf } from './format.js'
import { formatLatency } from '../format-latency.js'
import type { FsyncReport } from './run.js'
import type { Verdict } from './verdict.js'
import { loopOf } from './verdict.js'

/** The report as one self-contained page: the verdict first, then the charts and figures behind it. */
export function formatFsyncPage(report: FsyncReport): string {
  const { figures, verdict } = report
  const series = figures.map((loop) => ({ name: loopName(loop), latencies: loop.latencies }))
  const body = [
    ...notesOf(report).map((note) => `<p>${escapeHtml(note)}</p>`),
    verdictSection(report),
    '<div class="charts">',
    distributionChart(figures),
    percentileChart('Percentiles', series),
    '</div>',
    timelineChart(figures, verdict.electionTimeout.timeoutMs),
    tableOf(figuresTable(report)),
  ]
  return formatPage('clustor bench fsync', body, style)
}

function verdictSection(report: FsyncReport): string {
  const { rating, summary, commitLatency, electionTimeout, warnings } = report.verdict
  const append = loopOf(report, 'log-append')
  const { timeoutMs, requiredMs, safe } = electionTimeout
  return [
    `<section class="verdict ${rating}">`,
    `<h2><span class="rating">${rating.replace('-', ' ')}</span> ${escapeHtml(summary)}</h2>`,
    '<dl>',
    keyFigure(
      'Commit latency',
      formatLatency(commitLatency.p50Us),
      'plus network and processing time',
    ),
    keyFigure(
      'p99',
      formatLatency(commitLatency.p99Us),
      `p99.9 ${formatLatency(append.p999Us)}, maximum ${formatLatency(append.maxUs)}`,
    ),
    keyFigure(
      'Election timeout',
      `${timeoutMs} ms is ${safe ? 'safe' : 'too short'}`,
      `this disk needs at least ${requiredMs} ms`,
    ),
    '</dl>',
    `<p><b>Second sync:</b> ${escapeHtml(report.verdict.secondSync.summary)}</p>`,
    settingsList(report.verdict),
    ...warnings.map((warning) => `<p class="warning"><b>Warning:</b> ${escapeHtml(warning)}</p>`),
    '</section>',
  ].join('\n')
}

const keyFigure = (name: string, value: string, detail: string): string =>
  `<div><dt>${name}</dt><dd><b>${value}</b>${detail}</dd></div>`

function settingsList({ settings }: Verdict): string {
  if (settings.length === 0) return '<p>No settings to change.</p>'
  const items = settings.map(
    ({ option, value, reason }) =>
      `<li><code>${escapeHtml(`${option} = ${JSON.stringify(value)}`)}</code> ${escapeHtml(reason)}</li>`,
  )
  return `<h3>Settings to change</h3><ul>${items.join('')}</ul>`
}

const style = `
p{overflow-wrap:anywhere}
.verdict{--rating:var(--ink-1);margin:1.5rem 0 2rem;padding:1.1rem 1.4rem;border:1px solid var(--line);border-left:5px solid var(--rating);border-radius:6px}
.verdict.good{--rating:var(--ink-2)}.verdict.unsafe{--rating:var(--ink-6)}
.verdict h2{margin:0}.verdict h3{font-size:1rem;margin:0}.verdict ul{margin:.3rem 0 .6rem;padding-left:1.2rem;color:var(--faint)}
.rating{background:var(--rating);color:var(--page);border-radius:4px;padding:.15rem .55rem;margin-right:.4rem;font-size:.85em;text-transform:uppercase;white-space:nowrap}
dl{display:grid;grid-template-columns:repeat(auto-fit,minmax(220px,1fr));gap:1rem;margin:1.1rem 0;color:var(--faint);font-size:13px}
dd{margin:0}dd b{display:block;color:var(--text);font-size:1.6rem;font-weight:600}
code{color:var(--text);margin-right:.5rem}.warning{color:var(--text)}.warning b{color:var(--ink-1)}
.charts{margin-bottom:2rem}.wide{overflow-x:auto}.wide svg{min-width:760px}figure p{font-size:13px}td{white-space:nowrap}
svg .label{fill:var(--text);paint-order:stroke;stroke:var(--page);stroke-width:4px}
svg .range{opacity:.4}svg .limit{stroke:var(--text);stroke-dasharray:6 4}`
