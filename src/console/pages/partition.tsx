import type { JSX } from 'preact'
import { isIll } from '../cluster.js'
import type { MemberView, PartitionView } from '../cluster.js'
import { callSection, databaseSections, waitSection } from '../database.js'
import type { ClusterFacts, PartitionFacts } from '../facts.js'
import { memory, partitions } from '../live.js'
import type { SectionFacts } from '../page-facts.js'
import { Head } from '../parts/head.js'
import { Reasons } from '../parts/reasons.js'
import { Say } from '../parts/say.js'
import { Section } from '../parts/section.js'
import { StageCharts } from '../parts/stages.js'
import { Tracks } from '../parts/tracks.js'
import type { Mark, Picture } from '../picture.js'
import { inShort, writeCaption, writePicture } from '../picture.js'
import { bytes, count, figure, milliseconds, moment } from '../words.js'

const happeningsMax = 12

/** One partition: its write, its log on each member, and what its leader knows of them. */
export function Partition({ name, facts }: { name: string; facts: ClusterFacts }): JSX.Element {
  const views = partitions.value
  const view = name === '' ? views[0] : views.find((each) => each.name === name)
  if (view === undefined)
    return <Say title={name === '' ? 'No partition is open yet.' : `No node lists ${name}.`} />
  const members = view.members.filter((member) => member !== null)
  const reasons = facts.reasons.filter(({ subject }) => subject === view.name)
  const calls = callSection(view.name, facts.nodes)
  const database = view.leader?.database
  return (
    <section>
      <Say {...sentences(view)} />
      <ul class="tabs" aria-label="Partitions">
        {views.map((each) => (
          <li key={each.name}>
            <a
              href={`#/partition/${each.name}`}
              aria-current={each.name === view.name ? 'page' : undefined}
            >
              {each.name} {isIll(each) && <span class="count" title="out of sync" />}
            </a>
          </li>
        ))}
      </ul>
      <div class="sheet">
        <div class="broad">
          <section>
            <Head title="A write" aside={writeCaption(view)} />
            <Tracks key={view.name} picture={writePicture(view)} />
          </section>
          {view.leader?.waits && <Section section={waitSection(view.leader.waits)} />}
          {view.leader !== null && (
            <section>
              <Head title="The log" aside="what each member has on disk, by index" />
              <Tracks picture={logPicture(view.leader, members)} />
            </section>
          )}
          <Section section={memberTable(members, view.leader)} />
          <StageCharts view={view} />
        </div>
        <div>
          {reasons.length > 0 && <Reasons key={view.name} facts={{ ...facts, reasons }} />}
          {database &&
            databaseSections(database).map((each) => <Section key={each.title} section={each} />)}
          {view.leader !== null && <Section section={logFacts(view.leader, facts.atMs)} />}
          <Section section={happened(view.name, facts.atMs)} />
        </div>
        {calls !== null && (
          <div class="all">
            <Section section={calls} />
          </div>
        )}
      </div>
    </section>
  )
}

function sentences({ name, leader, members, obstacle }: PartitionView): {
  title: string
  wrong: string
} {
  if (obstacle !== null)
    return { title: `${name} rejects writes.`, wrong: `It ${inShort(obstacle)}.` }
  const stages = leader?.stages ?? null
  const ill = members.find((member) => member !== null && isWrong(member))
  const wrong = ill ? `${ill.node}: ${inShort(ill.said)}.` : ''
  if (stages === null) return { title: `${name} accepts writes.`, wrong }
  return { title: `${name} commits a write in ${milliseconds(stages.write.medianMs)} ms.`, wrong }
}

function logPicture(leader: PartitionFacts, members: readonly MemberView[]): Picture {
  const { firstIndex, commitIndex, snapshot } = leader
  const end = commitIndex + Math.max(1, (commitIndex - firstIndex) * 0.05)
  const durableAt = ({ known, here }: MemberView): number =>
    known?.matchIndex ?? here?.durableIndex ?? 0
  const marks = (member: MemberView): Mark[] => {
    const durable = Math.min(Math.max(durableAt(member), firstIndex), commitIndex)
    const missing = commitIndex - durable
    return [
      { kind: 'ink', from: firstIndex, to: durable },
      { kind: 'pencil', from: durable, to: commitIndex },
      ...(missing > 0 && member.state === 'gone'
        ? [
            {
              kind: 'below' as const,
              from: commitIndex,
              to: null,
              text: `✕ ${count(missing)} behind`,
            },
          ]
        : []),
    ]
  }
  return {
    from: firstIndex,
    to: end,
    ticks: [
      ...(snapshot === null ? [] : [{ at: snapshot.index, label: 'snapshot' }]),
      { at: end, label: '' },
    ],
    tracks: members.map((member) => ({
      name: member.node,
      note: member.state === 'leads' ? 'leader' : member.learns ? 'learner' : 'voter',
      marks: marks(member),
    })),
    messages: [],
    line: { at: commitIndex, says: `committed ${count(commitIndex)}` },
  }
}

const isWrong = ({ state }: MemberView): boolean => ['gone', 'refuses', 'slow'].includes(state)

function memberTable(members: readonly MemberView[], leader: PartitionFacts | null): SectionFacts {
  const rows = members.map((member) => {
    const { node, known, here, said, state, networkMs, diskMs } = member
    const durable = known?.matchIndex ?? here?.durableIndex ?? 0
    const behind = leader === null ? '–' : count(Math.max(0, leader.commitIndex - durable))
    const times = state === 'gone' ? ['–', '–'] : [figure(networkMs), figure(diskMs)]
    return {
      cells: [node, count(durable), behind, ...times, { text: said, isWrong: isWrong(member) }],
    }
  })
  const head = ['node', '#durable to', '#behind, entries', '#round trip, ms', '#disk, ms', 'state']
  return { title: 'Members', table: { head, rows } }
}

function logFacts(facts: PartitionFacts, nowMs: number): SectionFacts {
  const { leader, term, logBytes, firstIndex, snapshot, backup } = facts
  return {
    title: 'Log and snapshot',
    facts: [
      ['leader', `${leader ?? ''}, term ${term}`],
      ['log', `${bytes(logBytes)}, from ${count(firstIndex)}`],
      [
        'snapshot',
        snapshot ? `${moment(snapshot.atMs, nowMs)}, at ${count(snapshot.index)}` : 'none yet',
      ],
      ['backup', backup ? `up to ${count(backup.index ?? 0)}` : 'none'],
    ],
  }
}

function happened(name: string, nowMs: number): SectionFacts {
  const own = memory.value.happened.filter(({ partition }) => partition === name)
  const newest = own.slice(-happeningsMax).toReversed()
  return {
    title: 'What happened',
    aside: 'while this console was open',
    ...(own.length === 0 && { note: 'Nothing yet.' }),
    facts: newest.map(({ atMs, says }) => [moment(atMs, nowMs), says]),
  }
}
