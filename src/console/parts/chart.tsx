import { useEffect, useRef } from 'preact/hooks'
import type { JSX } from 'preact'
import type uPlot from 'uplot'
import type { Latency } from '../facts.js'
import { onDemand } from '../on-demand.js'

/** As large as the rest of the scripts together, so the page does not wait for it. */
const library = onDemand(() => import('uplot'))

interface ChartProperties {
  readonly timesMs: number[]
  /** A second without writes is a gap. */
  readonly values: readonly (Latency | undefined)[]
  readonly topMs: number
}

/** The line is the median, the area the 99th percentile. */
export function Chart({ timesMs, values, topMs }: ChartProperties): JSX.Element {
  const box = useRef<HTMLDivElement>(null)
  const plot = useRef<uPlot | null>(null)
  const loaded = values.some((value) => value !== undefined) ? library() : 'not needed'
  useEffect(() => {
    plot.current = null
    if (box.current === null || typeof loaded === 'string') return undefined
    plot.current = new loaded.default(optionsFor(box.current), [[], [], []], box.current)
    return follow(box.current, plot.current)
  }, [loaded])
  useEffect(() => {
    const shares = (of: keyof Latency): (number | null)[] =>
      values.map((value) => (value === undefined ? null : Math.min(1, value[of] / topMs)))
    plot.current?.setData([timesMs, shares('p99Ms'), shares('medianMs')])
  })
  return <div class="spark" ref={box} aria-hidden="true" />
}

function optionsFor(box: HTMLElement): uPlot.Options {
  const colour = (property: string) => () => getComputedStyle(box).getPropertyValue(property)
  const hidden = { show: false }
  return {
    width: box.clientWidth,
    height: box.clientHeight,
    padding: [1, 0, 1, 0],
    legend: hidden,
    cursor: hidden,
    axes: [hidden, hidden],
    scales: { x: { time: false }, y: { range: [0, 1] } },
    series: [
      {},
      { fill: colour('--rule'), width: 0, points: hidden },
      { stroke: colour('color'), width: 1.25, points: hidden },
    ],
  }
}

/** A canvas follows neither its box nor the theme by itself.
 *  @returns what ends the plot. */
function follow(box: HTMLElement, plot: uPlot): () => void {
  const redraw = (): void => {
    plot.setSize({ width: box.clientWidth, height: box.clientHeight })
  }
  const [size, theme] = [new ResizeObserver(redraw), new MutationObserver(redraw)]
  size.observe(box)
  theme.observe(document.documentElement, { attributeFilter: ['data-theme'] })
  return () => {
    size.disconnect()
    theme.disconnect()
    plot.destroy()
  }
}
