import { signal } from '@preact/signals'
import { useRef } from 'preact/hooks'
import type { JSX } from 'preact'
import { headline } from '../cluster.js'
import type { PartitionView } from '../cluster.js'
import type { ClusterFacts } from '../facts.js'
import { partitions } from '../live.js'
import { isWall } from '../navigation.js'
import { Head } from '../parts/head.js'
import { Matrix } from '../parts/matrix.js'
import { Command, Reasons } from '../parts/reasons.js'
import { Running } from '../parts/running.js'
import { Say } from '../parts/say.js'
import { Stages } from '../parts/stages.js'
import { Tracks } from '../parts/tracks.js'
import { writeCaption, writePicture } from '../picture.js'

const chosen = signal<string | null>(null)

/** Whether writes are safe, where one spends its time, who leads what, and what is not as it should be. */
export function Overview({ facts }: { facts: ClusterFacts }): JSX.Element {
  const { state, wrong } = headline(facts)
  const views = partitions.value
  const shown = useRef('')
  const view = views.find(({ name }) => name === chosen.value) ?? mostTelling(views, shown.current)
  shown.current = view?.name ?? ''
  const isNew =
    facts.reasons.every(({ isNote }) => isNote === true) &&
    views.every(({ leader }) => (leader?.commitIndex ?? 0) < 50)
  return (
    <section>
      <Say title={state} wrong={wrong} />
      <div class="sheet">
        <div class="broad">
          {view !== undefined && <Write view={view} isNew={isNew} />}
          <section>
            <div class="head">
              <h2>Partitions and nodes</h2>
              <Legend />
            </div>
            <Matrix facts={facts} partitions={views} />
          </section>
        </div>
        <div>
          {isNew && !facts.pages?.length && <FirstSteps />}
          <Reasons facts={facts} />
          {hasNoMajority(facts) && !isWall.value && <Meanwhile />}
          <Running operations={facts.operations} />
        </div>
      </div>
    </section>
  )
}

/** One that takes no writes, else the busiest. The one that is shown stays while it is written to, so that the picture does not jump. */
const mostTelling = (views: PartitionView[], shown: string): PartitionView | undefined =>
  views.find(({ obstacle }) => obstacle !== null) ??
  views.find(({ name, leader }) => name === shown && leader?.stages !== null) ??
  views.toSorted((a, b) => rateOf(b) - rateOf(a))[0]
const rateOf = ({ leader }: PartitionView): number => leader?.writesPerSecond ?? 0

function Write({ view, isNew }: { view: PartitionView; isNew: boolean }): JSX.Element {
  const views = partitions.value
  return (
    <section>
      <div class="head">
        <h2>
          <label>
            A write to{' '}
            <select
              value={view.name}
              onChange={({ currentTarget }) => {
                chosen.value = currentTarget.value
              }}
            >
              {views.map(({ name }) => (
                <option key={name}>{name}</option>
              ))}
            </select>
          </label>
        </h2>
        <span class="aside">{writeCaption(view)}</span>
      </div>
      <Tracks key={view.name} picture={writePicture(view)} kind="hero" />
      {isNew && view.leader?.stages === null ? <Lesson /> : <Stages view={view} />}
    </section>
  )
}

const Lesson = (): JSX.Element => (
  <p class="lesson">
    A write goes to the node that leads, and from there to the others. <b class="pencil">Dashes</b>{' '}
    are a node that does not have it yet, <b class="ink">ink</b> is a node that has it on disk. At{' '}
    <b class="good">the line</b> a majority has it: now it cannot be lost, and you are answered.
  </p>
)

const Legend = (): JSX.Element => (
  <span class="aside keys">
    <span>
      <i class="cell leads" />
      leader, writes/s
    </span>
    <span>
      <i class="cell" />
      voter
    </span>
    <span>
      <i class="cell learns" />
      learner
    </span>
    <span>
      <i class="cell behind" />
      out of sync
    </span>
  </span>
)

const hasNoMajority = ({ nodes }: ClusterFacts): boolean =>
  nodes.filter(({ silentSinceMs }) => silentSinceMs === null).length <= nodes.length / 2

const Meanwhile = (): JSX.Element => (
  <section>
    <Head title="Meanwhile" />
    <ol class="try">
      <li>
        <p>Ask the other nodes directly. If only this one is cut off, they continue without it.</p>
        <Command command="clustor status --endpoints HOST:26031" />
      </li>
      <li>
        <p>
          Only if they are permanently lost: continue without them. Writes that only they had are
          lost.
        </p>
        <Command command="clustor recover --help" />
      </li>
    </ol>
  </section>
)

/** What a newcomer can do first: three commands to type. */
const FirstSteps = (): JSX.Element => (
  <section class="first">
    <div class="head">
      <h2>Try it</h2>
    </div>
    <ol class="try">
      <li>
        <p>Write a value. It is acknowledged when a quorum has it on disk.</p>
        <Command command="npx clustor put greeting hello" />
      </li>
      <li>
        <p>Give the cluster something to do, and watch the picture.</p>
        <Command command="npx clustor load data/earthquakes.ndjson --prefix quakes/" />
      </li>
      <li>
        <p>List the current problems at any time.</p>
        <Command command="npx clustor why" />
      </li>
    </ol>
  </section>
)
