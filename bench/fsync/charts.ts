import { at, inkOf } from '../html/chart.js'
import { escapeHtml } from '../html/escape-html.js'
import { loopName } from './format.js'
import { formatLatency } from '../format-latency.js'
import type { FsyncFigures, TimelineWindow } from './recorder.js'

type Scale = (value: number) => number

/** The histograms of all loops, one below the other, over one logarithmic latency axis. */
export function distributionChart(figures: readonly FsyncFigures[]): string {
  const [width, rowHeight, barHeight] = [520, 48, 30]
  const bottom = figures.length * rowHeight
  const decades = decadesOf(
    figures.flatMap(({ histogram }) => histogram.flatMap((each) => [each.fromUs, each.toUs])),
  )
  const x = logScale(decades, 24, width - 24)
  const grid = decades.map(
    (us) =>
      `<line class="grid" x1="${at(x(us))}" x2="${at(x(us))}" y1="0" y2="${bottom + 4}"/>` +
      `<text x="${at(x(us))}" y="${bottom + 18}" text-anchor="middle">${formatLatency(us)}</text>`,
  )
  const rows = figures.map((loop, position) => {
    const base = (position + 1) * rowHeight
    const largest = Math.max(...loop.histogram.map(({ count }) => count))
    const bars = loop.histogram
      .filter(({ count }) => count > 0)
      .map(({ fromUs, toUs, count }) => {
        // Even a single sample stays visible: the tail is what matters.
        const height = Math.max(1.5, (barHeight * count) / largest)
        const box = `x="${at(x(fromUs))}" y="${at(base - height)}" width="${at(0.9 * (x(toUs) - x(fromUs)))}" height="${at(height)}"`
        return `<rect ${box}><title>${formatLatency(fromUs)} to ${formatLatency(toUs)}: ${count}</title></rect>`
      })
    return (
      `<line class="grid" x1="24" x2="${width - 24}" y1="${base}" y2="${base}"/>` +
      `<g style="fill:${inkOf(position)}">${bars.join('')}</g>` +
      `<text class="label" x="${width - 28}" y="${base - barHeight + 6}" text-anchor="end">${escapeHtml(loopName(loop))}</text>`
    )
  })
  const svg = svgOf('Latency histogram of each loop', width, bottom + 24, [...grid, ...rows])
  return `<figure><figcaption>Distribution</figcaption>${svg}</figure>`
}

/** Latency over the time of the run. Each bar reaches from the median to the maximum of a short window. */
export function timelineChart(figures: readonly FsyncFigures[], electionTimeoutMs: number): string {
  const [width, height] = [1100, 300]
  const plot = { left: 56, right: width - 16, top: 12, bottom: height - 24 }
  const windows = figures.flatMap(({ timeline }) => timeline)
  const timeoutUs = electionTimeoutMs * 1e3
  const decades = decadesOf([timeoutUs, ...windows.flatMap(({ p50Us, maxUs }) => [p50Us, maxUs])])
  const endMs = windows.reduce((latest, each) => Math.max(latest, each.endMs), 1)
  const y = logScale(decades, plot.bottom, plot.top)
  const x: Scale = (ms) => plot.left + (ms / endMs) * (plot.right - plot.left)
  const across = (us: number, kind: string): string =>
    `<line class="${kind}" x1="${plot.left}" x2="${plot.right}" y1="${at(y(us))}" y2="${at(y(us))}"/>`
  const svg = svgOf('Median and maximum latency over the run', width, height, [
    ...decades.map(
      (us) =>
        `${across(us, 'grid')}<text x="${plot.left - 6}" y="${at(y(us) + 4)}" text-anchor="end">${formatLatency(us)}</text>`,
    ),
    ...timeTicksMs(endMs).map(
      (ms) => `<text x="${at(x(ms))}" y="${height - 6}" text-anchor="middle">${ms / 1e3} s</text>`,
    ),
    ...figures.map(({ timeline }, position) => {
      const bars = timeline.map((each) => windowBar(each, x, y))
      return `<g style="fill:${inkOf(position)}">${bars.join('')}</g>`
    }),
    across(timeoutUs, 'limit'),
    `<text class="label" x="${plot.right}" y="${at(y(timeoutUs) - 5)}" text-anchor="end">election timeout, ${electionTimeoutMs} ms</text>`,
  ])
  const legend = figures.map(
    (loop, position) =>
      `<li><svg viewBox="0 0 28 10" aria-hidden="true"><rect width="28" height="10" rx="2" style="fill:${inkOf(position)}"/></svg>${escapeHtml(loopName(loop))}</li>`,
  )
  return (
    '<figure><figcaption>Latency over time</figcaption>' +
    '<p>The loops take turns. Each bar rises from the median (solid) to the slowest write of a short window.</p>' +
    `<div class="wide">${svg}</div><ul class="legend">${legend.join('')}</ul></figure>`
  )
}

function windowBar({ startMs, endMs, p50Us, maxUs }: TimelineWindow, x: Scale, y: Scale): string {
  const span = `x="${at(x(startMs))}" width="${at(Math.max(1, x(endMs) - x(startMs)))}"`
  const title = `<title>${(startMs / 1e3).toFixed(2)} s: median ${formatLatency(p50Us)}, maximum ${formatLatency(maxUs)}</title>`
  return (
    `<rect class="range" ${span} y="${at(y(maxUs))}" height="${at(y(p50Us) - y(maxUs))}">${title}</rect>` +
    `<rect ${span} y="${at(y(p50Us) - 1.5)}" height="3"/>`
  )
}

const svgOf = (label: string, width: number, height: number, marks: readonly string[]): string =>
  `<svg viewBox="0 0 ${width} ${height}" role="img" aria-label="${label}. The figures are in the table.">${marks.join('\n')}</svg>`

/** The powers of ten that enclose positive values; at least two. */
function decadesOf(values: readonly number[]): number[] {
  const low = Math.floor(Math.log10(values.reduce((least, value) => Math.min(least, value))))
  const high = Math.ceil(Math.log10(values.reduce((most, value) => Math.max(most, value))))
  return Array.from({ length: Math.max(2, high - low + 1) }, (_, step) => 10 ** (low + step))
}

function logScale(decades: readonly number[], from: number, to: number): Scale {
  const low = Math.log10(decades[0] ?? 1)
  return (value) => from + ((Math.log10(value) - low) / (decades.length - 1)) * (to - from)
}

/** At most eleven ticks, at a step of 1, 2 or 5 times a power of ten. */
function timeTicksMs(endMs: number): number[] {
  const power = 10 ** Math.max(0, Math.floor(Math.log10(endMs / 10)))
  const step = power * ([1, 2, 5].find((factor) => endMs / (factor * power) < 11) ?? 10)
  return Array.from({ length: Math.floor(endMs / step) + 1 }, (_, tick) => tick * step)
}
