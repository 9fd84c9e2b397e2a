import { useSignal } from '@preact/signals'
import type { JSX } from 'preact'
import type { PartitionView } from '../cluster.js'
import { stageNames } from '../facts.js'
import type { StageFacts, StageName } from '../facts.js'
import { memory } from '../live.js'
import { awaitedNode, scaleFor, timeTicks } from '../picture.js'
import { clock, count, figure } from '../words.js'
import { Chart } from './chart.js'
import { Head } from './head.js'

/** The small charts show a minute, so their scale shrinks a minute after a peak. */
const smallLooks = 60
const worstMsMin = 5

/** Queue, disk, quorum, apply: always in this order, and on one scale. */
export function Stages({ view }: { view: PartitionView }): JSX.Element {
  const stages = view.leader?.stages ?? undefined
  const awaited = worstOf(stages) === 'quorum' && awaitedNode(view)
  const { chartOf } = historyOf(view.name, smallLooks)
  return (
    <dl class="stages">
      {stageNames.map((name) => (
        <div key={name} class={worstOf(stages) === name ? 'worst' : ''}>
          <dt>{name === 'quorum' && awaited ? `quorum: ${awaited}` : name}</dt>
          <dd data-v="stage">
            {figure(stages?.[name].medianMs)}
            <small>ms</small>
            <small class="p99">p99 {figure(stages?.[name].p99Ms)}</small>
          </dd>
          {chartOf(name)}
        </div>
      ))}
    </dl>
  )
}

/** The same over all the time that the console remembers. The figures are those under the pointer. */
export function StageCharts({ view }: { view: PartitionView }): JSX.Element {
  const { timesMs, stages, topMs, chartOf } = historyOf(view.name, Infinity)
  const pointed = useSignal<number | null>(null)
  const [from, to] = [timesMs[0] ?? 0, timesMs.at(-1) ?? 0]
  const atMs = from + (to - from) * (pointed.value ?? 1)
  const shown = stages[timesMs.findIndex((each) => each >= atMs)]
  return (
    <section>
      <Head title="Latency by stage" aside={`median and p99, each from 0 to ${count(topMs)} ms`} />
      <figure class="tracks charts" data-v="charts">
        <ol class="who">
          {stageNames.map((name) => (
            <li key={name}>
              <b>{name}</b>
              <small>{figure(shown?.[name].medianMs)} ms</small>
            </li>
          ))}
        </ol>
        <div
          class="field"
          style={{ '--rows': stageNames.length }}
          onPointerMove={({ clientX, currentTarget }) => {
            const { left, width } = currentTarget.getBoundingClientRect()
            pointed.value = (clientX - left) / width
          }}
          onPointerLeave={() => {
            pointed.value = null
          }}
        >
          {stageNames.map((name, row) => (
            <i key={name} class="chart" style={{ '--r': row, left: 0, width: '100%' }}>
              {chartOf(name)}
            </i>
          ))}
          {pointed.value !== null && (
            <b class="mark" style={{ left: `${pointed.value * 100}%` }}>
              <span>{clock(atMs)}</span>
            </b>
          )}
        </div>
        <ol class="axis">
          {timeTicks(from, to).map(({ label }, step, { length }) => (
            <li key={step} style={{ left: `${(step / (length - 1)) * 100}%` }}>
              {label}
            </li>
          ))}
        </ol>
      </figure>
    </section>
  )
}

interface History {
  readonly timesMs: number[]
  readonly stages: readonly (StageFacts | undefined)[]
  readonly topMs: number
  readonly chartOf: (stage: StageName) => JSX.Element
}

function historyOf(partition: string, looks: number): History {
  const past = memory.value.past.slice(-looks)
  const timesMs = past.map(({ atMs }) => atMs)
  const stages = past.map((look) => look.stages[partition])
  const peaks = stages.flatMap((each) => stageNames.map((name) => each?.[name].p99Ms ?? 0))
  const topMs = scaleFor(Math.max(...peaks))
  const chartOf = (name: StageName): JSX.Element => (
    <Chart timesMs={timesMs} values={stages.map((each) => each?.[name])} topMs={topMs} />
  )
  return { timesMs, stages, topMs, chartOf }
}

/** The stage that takes most of a write, when that is long enough to matter. */
const worstOf = (stages: StageFacts | undefined): StageName | undefined =>
  stages &&
  stageNames.find((name) => stages[name].medianMs > Math.max(worstMsMin, stages.write.medianMs / 2))
