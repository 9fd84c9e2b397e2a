/** The picture of a write: where it spends its time, member by member. Pure. */
import type { MemberView, PartitionView } from './cluster.js'
import { clock, milliseconds } from './words.js'

export type MarkKind =
  | 'pencil'
  | 'work'
  | 'slow'
  | 'ink'
  | 'done'
  | 'once'
  | 'hash'
  | 'text'
  | 'text bad'
  | 'label'
  | 'below'
  | 'pane'
  | 'pane open'
  | 'level'
  | 'limit'

/** A mark in a track, from one place of the axis to another; a text alone has no end. */
export interface Mark {
  /** Selects the style in which the mark is drawn. */
  readonly kind: MarkKind
  /** Where the mark starts, in the units of the picture's axis. */
  readonly from: number
  /** Where the mark ends on the axis; null for a mark without a width. */
  readonly to: number | null
  /** The mark's label; for `work`, `slow` and `done` also its tooltip. */
  readonly text?: string
  /** Of a pane, a level or a limit: the share of the track's height, from 0 to 1. */
  readonly height?: number
}

export interface Track {
  /** The label beside the track; may be empty. */
  readonly name: string
  /** Smaller text with the label; a leading `✕` marks it as a problem. */
  readonly note: string
  /** The bars and labels in the track, drawn in this order. */
  readonly marks: readonly Mark[]
}

/** A message from one track to another. */
export interface Message {
  /** The sender: a position on the axis, and an index into `tracks`. */
  readonly from: { readonly at: number; readonly track: number }
  /** The receiver: a position on the axis, and an index into `tracks`. */
  readonly to: { readonly at: number; readonly track: number }
  /** True draws the line in the style of a message that did not arrive. */
  readonly isLost: boolean
}

export interface Picture {
  /** The axis value at the left edge. */
  readonly from: number
  /** The axis value at the right edge; it must be greater than `from`. */
  readonly to: number
  /** The labels of the axis, each with its position. */
  readonly ticks: readonly { readonly at: number; readonly label: string }[]
  /** The rows of the picture, from top to bottom. */
  readonly tracks: readonly Track[]
  /** Lines drawn between tracks; may be empty. */
  readonly messages: readonly Message[]
  /** The commit point; null if it is not reached. */
  readonly line: { readonly at: number; readonly says: string } | null
}

interface Part {
  readonly name: string
  readonly note: string
  readonly counts: boolean
  readonly isLeader: boolean
  readonly why: string | null
  readonly isSlow: boolean
  readonly startMs: number
  readonly diskMs: number
  readonly heardMs: number
}

/** Scales have steps, so that they seldom change. */
const scalesMs = [2, 4, 10, 20, 50, 200, 1_000, 5_000]

export const scaleFor = (longestMs: number): number =>
  scalesMs.find((scale) => scale >= longestMs) ?? Math.ceil(longestMs / 10_000) * 10_000

export const timeTicks = (fromMs: number, toMs: number): Picture['ticks'] =>
  [fromMs, (fromMs + toMs) / 2, toMs].map((at) => ({ at, label: clock(at) }))

/** Without the role before a comma, and without what stands behind a colon: that is for the list of reasons, which has the room. */
export const inShort = (said: string): string => said.replace(/^\w+, |: .*/g, '')

/** What the picture of a write is made of. */
export function writeCaption({ name, leader, obstacle }: PartitionView): string {
  if (obstacle !== null) return `blocked: ${name} ${inShort(obstacle)}`
  return leader?.stages === null
    ? 'example: there are no writes now'
    : 'the median of the last 10 s, drawn to scale'
}

/** The median write of a partition; without one a write as it would be, so that a newcomer sees how to read it. */
export function writePicture(view: PartitionView): Picture {
  const picture = drawn(partsOf(view), queueMsOf(view))
  return view.leader?.stages ? picture : withoutTimes(picture)
}

/** The follower whose answer completes the quorum of the median write. */
export function awaitedNode(view: PartitionView): string | undefined {
  const last = quorumOf(partsOf(view)).at(-1)
  return view.leader?.stages && last?.why === null && !last.isLeader ? last.name : undefined
}

/** Nobody has measured the times of an example, so it shows none. */
function withoutTimes({ tracks, line, ticks, ...picture }: Picture): Picture {
  const bare = (text: string): string => text.replace(/( after)? [<\d. ]+ ms$/, '')
  const bareMark = (mark: Mark): Mark => (mark.text ? { ...mark, text: bare(mark.text) } : mark)
  return {
    ...picture,
    ticks: ticks.map(({ at }) => ({ at, label: '' })),
    tracks: tracks.map((track) => ({ ...track, marks: track.marks.map(bareMark) })),
    line: line && { ...line, says: bare(line.says) },
  }
}

const queueMsOf = ({ leader }: PartitionView): number => leader?.stages?.queue.medianMs ?? 0.1

const partsOf = (view: PartitionView): Part[] =>
  view.members.flatMap((member) => (member === null ? [] : partOf(member, view)))

/** The majority of the voters that is heard first, in that order. */
function quorumOf(parts: readonly Part[]): Part[] {
  const voters = parts.filter(({ counts }) => counts).sort((a, b) => a.heardMs - b.heardMs)
  return voters.slice(0, Math.floor(voters.length / 2) + 1)
}

function partOf(member: MemberView, view: PartitionView): Part {
  const queueMs = queueMsOf(view)
  const isLeader = member.node === view.leaderNode
  const diskMs = member.diskMs ?? view.leader?.stages?.disk.medianMs ?? 0.8
  // Two machines share no clock, so the way there and the way back each get half of the network's time.
  const wayMs = isLeader ? 0 : (member.networkMs ?? 0.2) / 2
  const why = obstacleOf(member, view)
  return {
    name: member.node,
    note: isLeader ? 'leader' : member.learns ? 'learner' : 'voter',
    counts: !member.learns,
    isLeader,
    why,
    isSlow: member.state === 'slow',
    startMs: queueMs + wayMs,
    diskMs,
    heardMs: why === null ? queueMs + diskMs + 2 * wayMs : Infinity,
  }
}

/** Why a write does not get onto a member's disk. */
function obstacleOf({ state, said }: MemberView, { leader }: PartitionView): string | null {
  if (['gone', 'refuses', 'behind'].includes(state)) return inShort(said)
  return leader?.refuses === null ? null : 'is sent nothing'
}

function drawn(parts: readonly Part[], queueMs: number): Picture {
  const voters = parts.filter(({ counts }) => counts)
  const quorum = quorumOf(parts)
  const lead = parts.findIndex(({ isLeader, why }) => isLeader && why === null)
  const atMs = lead === -1 ? Infinity : (quorum.at(-1)?.heardMs ?? Infinity)
  const longest = Math.max(...parts.map(({ heardMs }) => heardMs).filter(Number.isFinite), 1)
  const to = scaleFor(longest * 1.1)
  const steps = /^[15]/.test(String(to)) ? 5 : 4
  return {
    from: 0,
    to,
    ticks: Array.from({ length: steps + 1 }, (_, step) => ({
      at: (to * step) / steps,
      label: `${String((to * step) / steps)}${step === steps ? ' ms' : ''}`,
    })),
    tracks: parts.map((part) => ({ name: part.name, note: part.note, marks: marksOf(part, to) })),
    messages:
      lead === -1 ? [] : parts.flatMap((part, at) => messagesOf(part, at, { lead, queueMs, to })),
    line: Number.isFinite(atMs)
      ? {
          at: atMs,
          says: `on ${quorum.length} of ${voters.length} disks after ${milliseconds(atMs)} ms`,
        }
      : null,
  }
}

function marksOf(part: Part, to: number): Mark[] {
  const { why, startMs, diskMs, isSlow, isLeader } = part
  if (why !== null) {
    return [
      { kind: 'pencil', from: 0, to },
      { kind: 'text bad', from: to * 0.14, to: null, text: why },
    ]
  }
  const says = `disk ${milliseconds(diskMs)} ms`
  const endMs = startMs + diskMs
  const isNarrow = diskMs < to / 6
  const showsQueue = isLeader && startMs > Math.max(to / 6, diskMs)
  const label = (from: number, text: string): Mark => ({ kind: 'label', from, to: null, text })
  const work: Mark = { kind: isSlow ? 'slow' : 'work', from: startMs, to: endMs }
  return [
    { kind: 'pencil', from: 0, to: startMs },
    isNarrow ? work : { ...work, text: says },
    { kind: 'ink', from: endMs, to },
    ...(showsQueue ? [label(0, `queue ${milliseconds(startMs)} ms`)] : []),
    // Two labels would overlap on a small screen.
    ...(isNarrow && !showsQueue ? [label(endMs, says)] : []),
  ]
}

function messagesOf(
  { isLeader, why, startMs, diskMs, heardMs }: Part,
  track: number,
  { lead, queueMs, to }: { lead: number; queueMs: number; to: number },
): Message[] {
  if (isLeader) return []
  const asked = { at: queueMs, track: lead }
  if (why !== null) return [{ from: asked, to: { at: queueMs + to * 0.02, track }, isLost: true }]
  return [
    { from: asked, to: { at: startMs, track }, isLost: false },
    { from: { at: startMs + diskMs, track }, to: { at: heardMs, track: lead }, isLost: false },
  ]
}
