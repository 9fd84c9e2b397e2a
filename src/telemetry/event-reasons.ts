import { slowestStatementClause } from './call-reasons.js'
import type { CrashLoopFacts, EventFacts, EventKind, Facts } from './facts.js'
import type { Reason } from './explanations.js'
import { row, when } from './reason-row.js'
import { formatSpan } from './remedies.js'
import { describeAmount, helpOfResource } from './resources.js'

/** A busy node delays its event loop and its writes too. Shorter delays than this are only notes. */
export const harmfulDelayMs = 1_000
/** A call of this length can cause an election with short timeouts. */
const recordedCallMsMin = 250
const repeatsMin = 3
/** Of the last minute. */
const harmfulTotalMs = 10_000

const keepsHappening = ({ count, totalMs }: EventFacts): boolean =>
  count >= repeatsMin && totalMs >= harmfulTotalMs

const eventsOf =
  (kind: EventKind, countMin = 1) =>
  ({ events = [], node }: Facts): { subject: string; evidence: EventFacts }[] =>
    events
      .filter((event) => event.kind === kind && event.count >= countMin)
      .map((evidence) => ({ subject: evidence.partition ?? node, evidence }))

function howLong({ count, longestMs }: EventFacts): string {
  const span = longestMs < 2_000 ? `${longestMs} ms` : formatSpan(longestMs)
  return count === 1 ? `for ${span}` : `${count} times within a minute, for up to ${span}`
}

const replacementCauses: Readonly<Partial<Record<string, string>>> = {
  'disk-full': 'the disk of NODE was full',
  'no-descriptors': 'NODE had no file descriptor left',
  'disk-hung': 'the disk of NODE did not answer',
  'log-unreadable': 'NODE could not read the entries that a follower lacked',
  'no-commits': 'NODE saw no commits, and found a voter that the leader did not reach',
  uncallable: 'no client could connect to NODE',
  'disk-slow': 'the disk of NODE was far slower than those of the others',
}

export const replacementSentence = (
  { partition, name = '' }: Pick<EventFacts, 'partition' | 'name'>,
  node: string,
): string =>
  `The leader of ${partition} was replaced, because ${(replacementCauses[name] ?? name).replace('NODE', () => node)}`

/** The rows of the table in reasons.ts that are about recent events. */
export const eventReasons = {
  'crash-loop': row<CrashLoopFacts>({
    rank: 'degraded',
    meaning:
      'The node has crashed or been killed at least three times within 30 min. It is reported until the node has run three times as long as between those crashes, and for at least 30 s.',
    check: null,
    errors: [],
    find: ({ crashLoop = null, node }) => (crashLoop === null ? [] : when(true, node, crashLoop)),
    sentence: ({ count, withinMs, shortage }, node) =>
      `${node} has crashed or been killed ${count} times within ${formatSpan(withinMs)}${shortage === null ? '' : `; it last used ${describeAmount(shortage)}`}`,
    help: "Its standard error and the system's log show whether it crashed, ran out of memory or failed a liveness probe. `clustor why --since 1h` shows what happened before.",
    helpOf: ({ shortage }) => shortage && helpOfResource(shortage),
  }),
  'slow-call': row<EventFacts>({
    rank: (calls) =>
      calls.longestMs >= harmfulDelayMs || keepsHappening(calls) ? 'degraded' : 'note',
    meaning:
      'A call of a state machine blocked the event loop for 100 ms or more within the last minute. It is a note unless one took 1 s, or several took 10 s together.',
    check: null,
    errors: [],
    find: eventsOf('slow-call'),
    sentence: (calls, node) =>
      `The ${calls.name} of partition ${calls.partition} blocked ${node} ${howLong(calls)}${slowestStatementClause(calls.statement)}`,
    help: 'A node serves nothing else during a call. Make it cheaper with an index or a limit, or split it into smaller calls. `clustor why --since 1h` shows how often it happens.',
    helpOf: ({ name }) =>
      name?.startsWith('function ') === true
        ? 'This was work of the engine, such as a migration or an import, and does not recur by itself. Run large ones when the load is low.'
        : null,
  }),
  'event-loop-lag': row<EventFacts & { lagMs?: number }>({
    rank: (stalls) => (keepsHappening(stalls) ? 'symptom' : 'note'),
    meaning:
      'The event loop stalled for more than 250 ms within the last minute, and no slow call explains it. It is a note unless three or more stalls took 10 s together.',
    check: null,
    errors: [],
    find: (facts) =>
      eventsOf('stall')(facts).map(({ subject, evidence }) => ({
        subject,
        evidence: { ...evidence, lagMs: evidence.longestMs },
      })),
    sentence: (stalls, node) => `The event loop of ${node} stalled ${howLong(stalls)}`,
    help: 'Give the process more CPU time, move heavy work to a worker thread, or run the node in its own thread (docs/guide/threads.md). `clustor why --since 1h` shows how often it happens.',
  }),
  'leader-lost': row<EventFacts>({
    meaning:
      'The node has replaced a silent leader of a partition at least three times within the last minute. A single election is only an incident.',
    check: null,
    errors: [],
    find: eventsOf('election', repeatsMin),
    sentence: ({ partition, count }, node) =>
      `${partition} lost its leader and elected ${node}${count === 1 ? '' : ` ${count} times within a minute`}`,
    help: '`clustor why --since 1h` shows whether the leaders stalled or restarted. Otherwise check the network between the nodes, or raise `electionTimeoutMsMin` and `electionTimeoutMsMax`.',
  }),
  'leader-replaced': row<EventFacts>({
    rank: 'note',
    canWait: true,
    meaning:
      'Within the last minute, the node has [replaced a leader](../explanation/liveness.md#why-a-leader-changes) that ran but did not serve.',
    check: null,
    errors: [],
    find: eventsOf('replacement'),
    sentence: replacementSentence,
    help: 'If the cause lasts, `clustor why` reports it with its remedy.',
  }),
  'timer-failed': row<EventFacts>({
    canWait: true,
    meaning: 'The command of a timer was rejected within the last hour.',
    check: null,
    errors: [],
    find: eventsOf('timer'),
    sentence: ({ partition, name, count, error }) =>
      `${count === 1 ? 'A timer' : `${count} timers`} of partition ${partition} failed in the command ${name}, and will not fire again: ${error}`,
    help: 'Correct the command or its data, and schedule the timer again; a periodic one has ended. `clustor why --since 24h` lists earlier failures.',
  }),
} as const

const incidentRules = {
  stall: { code: 'event-loop-lag', durationMsMin: harmfulDelayMs },
  'slow-call': { code: 'slow-call', durationMsMin: recordedCallMsMin },
  election: { code: 'leader-lost', durationMsMin: 0 },
  replacement: { code: 'leader-replaced', durationMsMin: 0 },
  timer: { code: 'timer-failed', durationMsMin: 0 },
} as const satisfies Record<EventKind, object>

/** Whether the incidents of a reason are recorded as they happen, instead of by a periodic check. */
export const isEventCode = (code: string): boolean => Object.hasOwn(eventReasons, code)

/** @returns null for an event that is too short to be an incident. */
export function reasonOfEvent(event: EventFacts, node: string): Reason | null {
  const { code, durationMsMin } = incidentRules[event.kind]
  if (event.longestMs < durationMsMin) return null
  const { sentence, help } = eventReasons[code]
  // One lost node causes an election in each of its partitions, and those are one incident.
  const isOfNode = event.kind === 'election' || event.kind === 'replacement'
  const subject = isOfNode ? node : (event.partition ?? node)
  return { code, subject, sentence: `${sentence(event, node)}.`, help, evidence: { ...event } }
}
