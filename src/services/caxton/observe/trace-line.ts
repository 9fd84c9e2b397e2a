import { jsonLine } from 'clustor/service'
import { packMessage, packTurn, unpackMessage, unpackTurn } from '../state/codec.js'
import type { PackedMessage, PackedTurn } from '../state/codec.js'
import type { StateChange } from '../state/commands.js'
import type { AppliedEvent } from '../state/events.js'
import type { Journal } from '../state/journal.js'
import type { CallAnswers } from '../state/types.js'

/** What the trace keeps: turns, answers to clients, and messages that nobody handled. */
export type Traced = Extract<AppliedEvent, { kind: 'turn' | 'answered' | 'dead' }>

/** `replies` are the positions of the sent messages that answered a question. */
type Row = [
  turn: PackedTurn,
  message: PackedMessage,
  before: readonly StateChange[],
  answers: CallAnswers | null,
  replies: number[],
  journal?: Journal,
]

/** A line of the trace is JSON that ends with the index, which shows that it is whole. */
type Line = Traced | { readonly rows: (Row | Traced)[]; readonly index: number }

/** One line for each entry of the log after `afterIndex` that did something worth keeping. */
export function writeLines(events: readonly AppliedEvent[], afterIndex: number): string[] {
  const lines: Exclude<Line, Traced>[] = []
  let sends: readonly unknown[] = []
  let replies: number[] = []
  for (const event of events) {
    if (event.index <= afterIndex || !isTraced(event)) continue
    if (lines.at(-1)?.index !== event.index) lines.push({ rows: [], index: event.index })
    const rows = lines.at(-1)?.rows ?? []
    if (event.kind === 'turn') {
      sends = event.turn.sends
      replies = []
      rows.push([
        packTurn(event.turn),
        packMessage(event.message),
        event.before,
        event.answers ?? null,
        replies,
        ...(event.journal === undefined ? ([] as const) : ([event.journal] as const)),
      ])
    } else if (event.kind === 'answered' && sends.includes(event.message)) {
      replies.push(sends.indexOf(event.message))
    } else {
      rows.push(event)
    }
  }
  return lines.map((line) => jsonLine(line))
}

/** A line that a crash or a full disk has torn holds nothing. */
export function readLine(text: string): Traced[] {
  let line: Line
  try {
    line = JSON.parse(text) as Line
  } catch {
    return []
  }
  if (!('rows' in line)) return [line]
  return line.rows.flatMap((row) => (Array.isArray(row) ? readRow(row, line.index) : row))
}

function readRow(
  [packed, handled, before, answers, replies, journal]: Row,
  index: number,
): Traced[] {
  const turn = unpackTurn(packed)
  const answered = turn.sends.filter((_, position) => replies.includes(position))
  return [
    {
      kind: 'turn',
      turn,
      message: unpackMessage(handled),
      before,
      answers: answers ?? undefined,
      journal,
      index,
    },
    ...answered.map((message) => ({ kind: 'answered', at: turn.at, message, index }) as const),
  ]
}

const isTraced = (event: AppliedEvent): event is Traced =>
  event.kind === 'turn' || event.kind === 'answered' || event.kind === 'dead'
