/** What happened while the console looked: the differences between one look and the next. Pure. */
import type { PartitionView } from './cluster.js'
import type { ClusterFacts } from './facts.js'
import type { Mark, Picture } from './picture.js'
import { timeTicks } from './picture.js'

export interface Happening {
  readonly atMs: number
  readonly partition: string
  readonly says: string
}

/** The time in which an operation was seen. */
export interface Span {
  readonly id: string
  readonly title: string
  readonly progress: string
  readonly fromMs: number
  /** Null while it runs. */
  readonly endedMs: number | null
}

const endedKeptMs = 30 * 60_000
const tracksMax = 8

export function happenings(
  before: readonly PartitionView[],
  now: readonly PartitionView[],
  atMs: number,
): Happening[] {
  return now.flatMap((view) => {
    const old = before.find(({ name }) => name === view.name)
    if (old === undefined) return []
    const changes = [...memberChanges(old, view), ...leaderChanges(old, view)]
    return changes.map((says) => ({ atMs, partition: view.name, says }))
  })
}

function memberChanges(old: PartitionView, view: PartitionView): string[] {
  return view.members.flatMap((member) => {
    if (member === null) return []
    const was = old.members.find((each) => each?.node === member.node)?.state
    // Nobody joins without a leader: that is a member which was still opening its log at the last look.
    if (was === undefined)
      return `${member.node} ${old.leader === null ? 'answers again' : 'joins'}`
    if ((was === 'gone') === (member.state === 'gone')) return []
    if (was === 'gone') return `${member.node} answers again`
    return `${member.node} stops answering${was === 'leads' ? '; it led' : ''}`
  })
}

function leaderChanges({ leader: old, obstacle }: PartitionView, view: PartitionView): string[] {
  const { leader, leaderNode } = view
  if (leader === null) return old === null ? [] : ['No leader']
  if (leader.term !== old?.term) return [`${leaderNode ?? ''} leads in term ${leader.term}`]
  if ((view.obstacle === null) !== (obstacle === null)) {
    return [view.obstacle === null ? 'Writes are accepted again' : 'Writes are refused']
  }
  return leader.snapshot?.index === old.snapshot?.index ? [] : ['Snapshot taken']
}

export function nextSpans(spans: readonly Span[], { operations, atMs }: ClusterFacts): Span[] {
  const open = spans.filter(({ endedMs }) => endedMs === null)
  const running = operations.map(({ id, title, progress }) => {
    const fromMs = open.find((span) => span.id === id)?.fromMs ?? atMs
    return { id, title, progress, fromMs, endedMs: null }
  })
  const ended = open.filter(({ id }) => !operations.some((each) => each.id === id))
  const earlier = spans.filter(({ endedMs }) => endedMs !== null && atMs - endedMs < endedKeptMs)
  return [...running, ...ended.map((span) => ({ ...span, endedMs: atMs })), ...earlier]
}

/** Operations over time: ink for as long as each has run, dashes ahead of those that go on. */
export function spanPicture(spans: readonly Span[], nowMs: number): Picture {
  const shown = spans.slice(0, tracksMax)
  const from = Math.min(nowMs - 60_000, ...shown.map(({ fromMs }) => fromMs))
  const to = nowMs + (nowMs - from) / 4
  const marks = ({ fromMs, endedMs }: Span): Mark[] => [
    { kind: 'ink', from: fromMs, to: endedMs ?? nowMs },
    ...(endedMs === null ? [{ kind: 'pencil' as const, from: nowMs, to }] : []),
  ]
  const tracks = shown.map((span) => ({
    name: span.title,
    note: span.endedMs === null ? span.progress : 'ended',
    marks: marks(span),
  }))
  const line = { at: nowMs, says: 'now' }
  return { from, to, ticks: timeTicks(from, to), tracks, messages: [], line }
}
