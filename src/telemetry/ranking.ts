/** Orders reasons so that a cause comes first, and folds its consequences into it. `clustor why`, `/v1/why` and the console all use this. */
import { shellWord } from '../base/shell-word.js'
import type { Reason, ReasonRank } from './explanations.js'
import type { QueueHolderFacts } from './facts.js'
import { reasonCodes, reasonTable } from './reasons.js'
import type { ReasonCode } from './reasons.js'
import { listOf } from './remedies.js'
import { resourceTable } from './resource-table.js'

/** A reason and the node that reports it. */
export interface ReportedReason extends Reason {
  /** Empty for what the command itself has found. */
  readonly toldBy: string
}

/** A cause, and the reasons that it explains. */
export interface Problem {
  readonly cause: ReportedReason
  readonly consequences: readonly ReportedReason[]
}

type Rule = (cause: ReportedReason, other: ReportedReason) => boolean

const ranks: readonly ReasonRank[] = [
  'data',
  'fault',
  'outage',
  'degraded',
  'symptom',
  'warning',
  'note',
]

/** These say that a node is down, each in its own way. */
const absences = ['node-unreachable', 'no-answer', 'replica-silent']
/** What follows for a partition that lacks a majority. */
const leaderless = [
  'no-leader',
  'control-plane-silent',
  'control-plane-expired',
  'strict-fallback',
  'placement-waits',
  'barrier-waits',
]
const unopened = ['starting', 'partition-opening']
const lagging = ['replica-behind', 'slow-writes']
/** These report a symptom without a cause. */
const outcomes = ['writes-failing', 'progress-overdue']
/** An event loop that lags this much makes other nodes give up on its node. */
const blockedMsMin = 2_000

const valuesOf = ({ evidence }: Reason, name: string): readonly unknown[] =>
  [evidence?.[name]].flat()

/** What has held the write queue longest, if slow writes have waited there for anything but replication. */
function holderOf(reason: Reason): QueueHolderFacts | undefined {
  const [holder] = valuesOf(reason, 'holders') as readonly (QueueHolderFacts | undefined)[]
  return reason.code === 'slow-writes' && holder?.kind !== 'replication' ? holder : undefined
}

/** The other nodes that a reason blames. */
function blamedBy(reason: Reason): readonly unknown[] {
  if (holderOf(reason) !== undefined) return []
  if (reason.code === 'replica-silent') return String(reason.evidence?.['value']).split(' and ')
  return valuesOf(reason, reason.code === 'quorum-lost' ? 'nodes' : 'node')
}

const isOneOf = ({ code }: Reason, ...codes: readonly (string | readonly string[])[]): boolean =>
  codes.flat().includes(code)
const onSameNode: Rule = (cause, other) => cause.toldBy === other.toldBy
const repeats: Rule = (cause, other) => cause.code === other.code && cause.subject === other.subject

/** The subject of the cause is out of its cluster: the others miss it, and it misses them. */
const cutOff: Rule = ({ subject }, other) =>
  (isOneOf(other, absences, lagging, 'quorum-lost', 'client-address-unreachable') &&
    blamedBy(other).includes(subject)) ||
  (isOneOf(other, absences, leaderless, unopened, 'quorum-lost') && other.toldBy === subject)

const slowsDown: Rule = ({ toldBy }, other) =>
  isOneOf(other, lagging) && blamedBy(other).includes(toldBy)

/** Whether `other` reports slow writes that the call named `label` has caused, on the partition and node of `cause`.
 *  That is so if the call has held the write queue longest, or if it changes the state and the writes were slow in being applied. */
const waitedForCall = (label: unknown, cause: ReportedReason, other: ReportedReason): boolean =>
  other.code === 'slow-writes' &&
  other.subject === cause.subject &&
  onSameNode(cause, other) &&
  (holderOf(other)?.name === label ||
    (other.evidence?.['stage'] === 'apply' && /^(command|timer|method apply)/.test(String(label))))

const diskTrouble: Rule = (cause, other) =>
  slowsDown(cause, other) ||
  (onSameNode(cause, other) &&
    isOneOf(other, cause.code, 'disk-slow', 'thread-pool-blocked', 'overloaded'))

const isOverdue = (reason: Reason, activity: string): boolean =>
  reason.code === 'progress-overdue' && reason.evidence?.['activity'] === activity

const stopsWrites = (reason: Reason): boolean =>
  reason.code === 'writes-failing' || isOverdue(reason, 'commit')

/** Each reason is compared with many others. */
const generalErrors = new WeakMap<Reason, string | null>()

/** The error of a reason, without the name of its partition and the paths of its files. */
function generalErrorOf(reason: Reason): string | null {
  const known = generalErrors.get(reason)
  if (known !== undefined) return known
  const text = reason.evidence?.['value'] ?? reason.evidence?.['error']
  const general =
    typeof text === 'string'
      ? text.replaceAll(`partition ${reason.subject} `, '').replace(/ '[^' ]*[/\\][^']*'/g, '')
      : null
  generalErrors.set(reason, general)
  return general
}

/** One error, such as an unreachable bucket or a bad migration, hits many partitions. */
const sameError: Rule = (cause, other) =>
  cause.code === other.code &&
  generalErrorOf(cause) !== null &&
  generalErrorOf(cause) === generalErrorOf(other)

/** What a lack of each resource causes on its node, besides failed writes. */
const shortages: Readonly<Partial<Record<string, readonly string[]>>> = {
  heap: ['event-loop-lag', 'slow-writes'],
  memory: ['event-loop-lag', 'slow-writes'],
  inodes: ['disk-full', 'snapshot-failed', 'transfer-failed', 'task-failing', ...outcomes],
  descriptors: [
    'disk-full',
    'snapshot-failed',
    'backup-failed',
    'task-failing',
    'state-machine-behind',
    ...absences,
  ],
}

const exhausted: Rule = (cause, other) =>
  (isOneOf(other, cause.code, 'resource-low') &&
    (other.subject === cause.subject ||
      (cause.subject === 'leases' && other.subject === 'state'))) ||
  (cause.subject === 'connections' &&
    isOneOf(other, 'no-answer', 'client-address-unreachable') &&
    blamedBy(other).includes(cause.toldBy)) ||
  (cause.subject === 'descriptors' && cutOff({ ...cause, subject: cause.toldBy }, other)) ||
  (onSameNode(cause, other) &&
    (isOneOf(other, shortages[cause.subject] ?? []) ||
      (other.code === 'writes-failing' &&
        other.evidence?.['error'] === cause.evidence?.['refusal'])))

const differs: Rule = (cause, other) =>
  repeats(cause, other) ||
  (cause.subject === 'backupTo' && isOverdue(other, 'backup')) ||
  (cause.subject === 'tls' && cutOff({ ...cause, subject: cause.toldBy }, other)) ||
  (other.code === 'writes-failing' &&
    other.evidence?.['code'] === 'ERR_TOO_LARGE' &&
    cause.subject === 'proposalBytesMax')

/** Which later reasons a reason explains. One that has no rule here explains none. */
const explains: Readonly<Partial<Record<string, Rule>>> = {
  'node-halted': cutOff,
  'node-removed': cutOff,
  'node-unresponsive': (cause, other) =>
    repeats(cause, other) ||
    cutOff(cause, other) ||
    isOneOf(other, leaderless) ||
    (other.toldBy === cause.subject && isOneOf(other, 'event-loop-lag', lagging, outcomes)),
  'packets-lost': (cause, other) =>
    other.code === cause.code
      ? [other.subject, other.toldBy].includes(cause.subject)
      : cutOff(cause, other) ||
        isOneOf(other, 'leader-lost') ||
        (other.code === 'node-unresponsive' && other.subject === cause.subject) ||
        (other.toldBy === cause.subject &&
          isOneOf(other, 'client-address-unreachable', lagging, outcomes)),
  'resource-exhausted': exhausted,
  'resource-low': repeats,
  'setting-differs': differs,
  'mounts-differ': repeats,
  'application-active': repeats,
  'application-crashing': (cause, other) =>
    repeats(cause, other) || isOneOf(other, 'application-inactive', 'application-active', absences),
  'application-blocked': (cause, other) =>
    other.subject === cause.subject &&
    (other.code === 'application-active' ||
      (other.code === 'transaction-open' && onSameNode(cause, other))),
  'application-inactive': repeats,
  frozen: (cause, other) => other.subject === cause.subject && stopsWrites(other),
  'state-locked': (cause, other) =>
    other.subject === cause.subject &&
    onSameNode(cause, other) &&
    other.code === 'state-machine-behind',
  'database-busy': (cause, other) =>
    other.subject === cause.subject &&
    (holderOf(other)?.kind ?? 'task') === 'task' &&
    isOneOf(other, cause.code, lagging, outcomes, 'state-machine-behind', 'catching-up'),
  'progress-overdue': (cause, other) =>
    repeats(cause, other) && cause.evidence?.['activity'] === other.evidence?.['activity'],
  'backup-failed': sameError,
  'migration-failed': sameError,
  'snapshot-failed': (cause, other) => onSameNode(cause, other) && sameError(cause, other),
  'event-loop-lag': (cause, other) =>
    isOneOf(other, cause.code, 'leader-lost') || slowsDown(cause, other),
  'transaction-open': (cause, other) =>
    other.subject === cause.subject &&
    (isOneOf(other, cause.code, 'overloaded') ||
      holderOf(other)?.kind === 'transaction' ||
      stopsWrites(other)),
  'call-failing': (cause, other) =>
    repeats(cause, other) && cause.evidence?.['name'] === other.evidence?.['name'],
  'call-expensive': (cause, other) =>
    isOneOf(other, 'leader-lost', 'overloaded', 'event-loop-lag') ||
    waitedForCall(labelOfCall(cause), cause, other) ||
    slowsDown(cause, other) ||
    (other.subject === cause.subject &&
      (other.code === cause.code
        ? cause.evidence?.['name'] === other.evidence?.['name']
        : other.code === 'slow-call' && other.evidence?.['name'] === labelOfCall(cause))),
  'slow-call': (cause, other) =>
    (repeats(cause, other) && cause.evidence?.['name'] === other.evidence?.['name']) ||
    other.code === 'leader-lost' ||
    waitedForCall(cause.evidence?.['name'], cause, other),
  'crash-loop': (cause, other) => other.code === 'leader-lost' || slowsDown(cause, other),
  'leader-lost': (cause, other) => other.code === cause.code,
  'leader-replaced': (cause, other) =>
    other.code === cause.code &&
    onSameNode(cause, other) &&
    cause.evidence?.['name'] === other.evidence?.['name'],
  'client-address-unreachable': (cause, other) =>
    isOneOf(other, cause.code, 'no-answer') && blamedBy(other).includes(cause.subject),
  'majority-damaged': ({ subject }, other) =>
    isOneOf(other, unopened) ||
    (other.subject === subject && isOneOf(other, leaderless, 'partition-repairing')),
  'history-lost': (cause, other) =>
    other.subject === cause.subject && isOneOf(other, 'partition-stopped', lagging),
  'apply-failed': (cause, other) =>
    other.subject === cause.subject &&
    isOneOf(other, cause.code, leaderless, lagging, outcomes, 'state-machine-behind'),
  'partition-stopped': (cause, other) =>
    (onSameNode(cause, other) && other.code === 'starting') ||
    (other.subject === cause.subject && slowsDown(cause, other)),
  'control-replica-stopped': (cause, other) =>
    // The node does not open the partitions that are placed on it later.
    (other.code === 'replica-behind' && slowsDown(cause, other)) ||
    (onSameNode(cause, other) &&
      isOneOf(other, 'control-plane-silent', 'control-plane-expired', 'strict-fallback')),
  'partition-repairing': (cause, other) =>
    (onSameNode(cause, other) && isOneOf(other, unopened)) ||
    (other.subject === cause.subject &&
      isOneOf(other, leaderless, 'replica-behind', 'catching-up')),
  'certificate-misfit': (cause, other) =>
    repeats(cause, other) ||
    cutOff(cause, other) ||
    (onSameNode(cause, other) && other.code === 'client-address-unreachable'),
  'certificate-ends': (cause, other) =>
    cause.rank === 'fault' &&
    (repeats(cause, other) || cutOff(cause, other) || other.evidence?.['check'] === 'expired'),
  'disk-full': (cause, other) =>
    diskTrouble(cause, other) ||
    (other.subject === cause.subject && stopsWrites(other)) ||
    (onSameNode(cause, other) &&
      isOneOf(other, 'disk-space', 'snapshot-failed', 'transfer-failed', 'task-failing')),
  'transfer-failed': (cause, other) =>
    other.subject === cause.subject &&
    (slowsDown(cause, other) || (onSameNode(cause, other) && isOneOf(other, 'catching-up'))),
  'disk-stalled': diskTrouble,
  'disk-slow': diskTrouble,
  'thread-pool-blocked': (cause, other) =>
    onSameNode(cause, other) && isOneOf(other, 'backup-failed', 'progress-overdue'),
  'quorum-lost': (cause, other) =>
    (isOneOf(other, absences, lagging, cause.code) &&
      blamedBy(other).every((node) => blamedBy(cause).includes(node))) ||
    (isOneOf(other, unopened) && onSameNode(cause, other)) ||
    (stopsWrites(other) && valuesOf(cause, 'partitions').includes(other.subject)) ||
    isOneOf(other, leaderless),
  'node-unreachable': (cause, other) => cutOff(cause, other) || isOneOf(other, leaderless),
  'only-replica-lost': (cause, other) =>
    other.subject === cause.subject && isOneOf(other, leaderless, 'catching-up'),
  'no-leader': repeats,
  // The remedy names the override, if there is one.
  'snapshots-paused': (cause, other) =>
    (other.code === cause.code && cause.help === other.help) ||
    (other.code === 'override-active' && commandIn(other) === commandIn(cause)),
  'control-plane-silent': (cause, other) =>
    isOneOf(other, cause.code, 'strict-fallback', 'control-plane-expired'),
} satisfies Partial<Record<ReasonCode | 'node-unresponsive', Rule>>

const labelOfCall = ({ evidence }: Reason): string =>
  [evidence?.['kind'], evidence?.['name']].map(String).join(' ')

const commandIn = ({ help }: Reason): string | undefined => help.split('`')[1]

/** A node whose process exists, but does not answer. Only others can report that. */
export const unresponsive = (node: string, detail: string, toldBy: string): ReportedReason => ({
  code: 'node-unresponsive',
  rank: 'outage',
  subject: node,
  sentence: `${node} is running but does not answer: ${detail}.`,
  help: 'Do not start it again. Its event loop is blocked, or its process is suspended or short of CPU time, memory or file descriptors. Move heavy work to a worker thread, or run the node in its own thread (docs/guide/threads.md). If `clustor why` keeps reporting it, restart it.',
  evidence: { node },
  toldBy,
})

/** @param running the nodes that have answered, with or without reasons. */
export function rankReasons(
  reasons: readonly ReportedReason[],
  running: readonly string[] = [],
): Problem[] {
  const problems: { cause: ReportedReason; consequences: ReportedReason[] }[] = []
  // Thousands of partitions may each have a reason, but few reasons have a rule.
  const causes: typeof problems = []
  const relevant = withoutSpaceAdvice(withoutLateProbes(reasons))
  const all = distinct([
    ...exhaustedNodes(reasons),
    ...withLossyNode(relevant),
    ...blockedNodes(reasons),
  ])
  for (const reason of ordered(all.flatMap((each) => checked(each, running)))) {
    const found = causes.find(({ cause }) => explains[cause.code]?.(cause, reason))
    if (found === undefined) {
      const problem = { cause: reason, consequences: [] }
      problems.push(problem)
      if (Object.hasOwn(explains, reason.code)) causes.push(problem)
    } else found.consequences.push(reason)
  }
  return withoutMassDrain(problems)
}

/** A node that is blocked again and again may answer in between, while the others miss it. */
function blockedNodes(reasons: readonly ReportedReason[]): ReportedReason[] {
  return reasons.flatMap(({ code, subject, evidence, toldBy, rank }) => {
    const lagMs = code === 'event-loop-lag' && rank !== 'note' ? Number(evidence?.['lagMs']) : 0
    const isMissed = (other: Reason): boolean =>
      isOneOf(other, absences) && blamedBy(other).includes(subject)
    return lagMs >= blockedMsMin && reasons.some(isMissed)
      ? unresponsive(subject, `its event loop is blocked for up to ${lagMs} ms at a time`, toldBy)
      : []
  })
}

/** A node without descriptors accepts no connection, so it may be unable to report that itself. */
function exhaustedNodes(reasons: readonly ReportedReason[]): ReportedReason[] {
  const reported = exhaustedBy(reasons, 'descriptors')
  return reasons.flatMap(({ subject, evidence, toldBy }) =>
    evidence?.['lacksDescriptors'] === true && !reported.includes(subject)
      ? {
          ...unresponsive(subject, 'it has run out of file descriptors', toldBy),
          help: resourceTable.descriptors.help,
        }
      : [],
  )
}

/** The nodes that report that they have used up a resource. */
const exhaustedBy = (reasons: readonly ReportedReason[], resource: string): string[] =>
  reasons.flatMap(({ code, subject, toldBy }) =>
    code === 'resource-exhausted' && subject === resource ? toldBy : [],
  )

/** The nodes whose event loop has stalled long enough for the others to give up on them. */
const stalledNodes = (reasons: readonly ReportedReason[]): string[] =>
  reasons
    .filter((each) => isOneOf(each, 'event-loop-lag', 'slow-call'))
    .flatMap(({ evidence, toldBy }) =>
      Number(evidence?.['longestMs']) >= blockedMsMin ? toldBy : [],
    )

/** A volume without inodes refuses files as a full one does, but more space would not help. */
function withoutSpaceAdvice(reasons: readonly ReportedReason[]): readonly ReportedReason[] {
  const withoutInodes = exhaustedBy(reasons, 'inodes')
  return reasons.filter(
    ({ code, toldBy }) => code !== 'database-space' || !withoutInodes.includes(toldBy),
  )
}

/** A node that keeps stalling answers probes too late, and then its firewall is not to blame. */
function withoutLateProbes(reasons: readonly ReportedReason[]): readonly ReportedReason[] {
  const stalled = stalledNodes(reasons.filter((each) => rankOf(each) !== 'note'))
  const isLate = ({ code, subject, evidence }: Reason): boolean =>
    code === 'client-address-unreachable' &&
    stalled.includes(subject) &&
    String(evidence?.['error']).includes('timed out')
  return reasons.filter((each) => !isLate(each))
}

/** Each node reports its own links. If those of several pairs of nodes have one node in common, that one is named first.
 *  A node whose event loop is blocked falls silent too, and then the network is not to blame. */
function withLossyNode(reasons: readonly ReportedReason[]): readonly ReportedReason[] {
  const isLink = (reason: Reason): boolean => reason.code === 'packets-lost'
  if (!reasons.some(isLink)) return reasons
  const blocked = stalledNodes(reasons)
  const kept = reasons.filter((each) => !isLink(each) || !blocked.includes(each.subject))
  const links = kept.filter(isLink)
  const ends = [...new Set(links.flatMap(({ subject, toldBy }) => [subject, toldBy]))].sort()
  const node = ends.find((end) => links.every((link) => [link.subject, link.toldBy].includes(end)))
  const [first] = links
  if (first === undefined || node === undefined || ends.length < 3) return kept
  const others = ends.filter((end) => end !== node)
  const isOfSize = links.some(({ evidence }) => evidence?.['dropsLarge'] === true)
  const sentence = `The network of ${node} loses ${isOfSize ? 'large' : 'or delays'} packets on its links with ${listOf(others)}.`
  const help = `Check the network of ${node} for errors (\`ip -s link\`) and for a path that drops large packets (\`tracepath\`). Meanwhile, \`clustor nodes drain ${shellWord(node)}\` moves its leaderships away. Afterwards, run \`clustor nodes resume ${shellWord(node)}\`.`
  return [{ ...first, subject: node, sentence, help, evidence: { node, others } }, ...kept]
}

/** Draining helps only if the other nodes can take over, so it is advised for one node at most, and not while another is out. */
function withoutMassDrain(problems: readonly Problem[]): Problem[] {
  const drains = ({ help }: Reason): boolean => help.includes('`clustor nodes drain ')
  const out = problems
    .flatMap(({ cause, consequences }) => [cause, ...consequences])
    .flatMap((each) => {
      if (each.code === 'packets-lost') return drains(each) ? each.subject : []
      if (drains(each) && isOneOf(each, 'client-address-unreachable', 'no-answer'))
        return blamedBy(each)
      if (drains(each) || each.code === 'node-idle') return [each.toldBy]
      return isOneOf(each, 'node-unreachable', 'node-unresponsive') ? each.subject : []
    })
  if (new Set(out).size < 2) return [...problems]
  return problems.map(({ cause, consequences }) => {
    if (!drains(cause)) return { cause, consequences }
    const kept = cause.help.split(/(?<=\.) /).filter((text) => !/nodes (drain|resume) /.test(text))
    const advice =
      'Do not drain it, because other nodes are affected or out of service too: `clustor nodes list`.'
    return { cause: { ...cause, help: [...kept, advice].join(' ') }, consequences }
  })
}

/** Each cause, followed by its consequences. */
export const flatten = (problems: readonly Problem[]): ReportedReason[] =>
  problems.flatMap(({ cause, consequences }) => [
    cause,
    ...consequences.map((reason) => ({ ...reason, causedBy: cause.code })),
  ])

/** What the consequences add to their cause, in a few sentences: one for each kind. */
export function effectsOf({ cause, consequences }: Problem): string[] {
  const isRepetition = (other: ReportedReason): boolean =>
    other.code === cause.code ||
    isOneOf(other, absences, 'quorum-lost', 'disk-space', 'resource-low') ||
    (other.code === 'replica-behind' && rankOf(cause) === 'outage') ||
    (cause.code === 'quorum-lost' && isOneOf(other, 'no-leader', 'control-plane-silent'))
  const news = consequences.filter((other) => !isRepetition(other))
  const effects = [...new Set(news.map(({ code }) => code))].map((code) => {
    const [first, ...others] = news.filter((each) => each.code === code)
    return `${first?.sentence}${others.length === 0 ? '' : ` (and ${others.length} more like it)`}`
  })
  // The sentence about a lossy network has named the other ends.
  const alike = consequences.filter(({ code }) => code === cause.code && code !== 'packets-lost')
  const nodes = new Set(
    alike.flatMap(({ toldBy }) => (toldBy === '' || toldBy === cause.toldBy ? [] : toldBy)),
  )
  const subjects = new Set(
    alike.flatMap(({ subject, toldBy }) =>
      [cause.subject, toldBy].includes(subject) ? [] : subject,
    ),
  )
  return [
    ...(nodes.size === 0 ? [] : [`Also reported by ${[...nodes].join(', ')}.`]),
    ...(subjects.size === 0 ? [] : [`Also affects ${listOf([...subjects])}.`]),
    ...effects,
  ]
}

/** An older node sends no rank. */
export function rankOf({ code, rank, canWait }: Reason): ReasonRank {
  const row = Object.hasOwn(reasonTable, code) ? reasonTable[code as ReasonCode].rank : undefined
  return rank ?? (typeof row === 'string' ? row : canWait === true ? 'warning' : 'symptom')
}

function distinct(reasons: readonly ReportedReason[]): ReportedReason[] {
  const firsts = new Map<string, ReportedReason>()
  for (const { causedBy: _, ...reason } of reasons) {
    if (!firsts.has(reason.sentence)) firsts.set(reason.sentence, reason)
  }
  return [...firsts.values()]
}

/** A node that is cut off takes the others for dead. If they answer, it must not advise starting them, let alone a forced recovery. */
function checked(reason: ReportedReason, running: readonly string[]): ReportedReason[] {
  if (!isOneOf(reason, 'quorum-lost', 'node-unreachable')) return [reason]
  if (!running.some((node) => blamedBy(reason).includes(node))) return [reason]
  if (reason.code === 'quorum-lost') return []
  if (reason.evidence?.['isRejected'] === true) return [reason]
  const help = `${reason.subject} is running. Check the network and firewall between the nodes; \`clustor nodes list\` shows their peer addresses.`
  return [{ ...reason, help }]
}

/** By rank, then by the order of the table. Of unreachable nodes, the one that most others miss comes first. */
function ordered(reasons: readonly ReportedReason[]): ReportedReason[] {
  const missing = reasons.flatMap(({ code, subject }) =>
    code === 'node-unreachable' ? subject : [],
  )
  const keyed = reasons.map((reason) => {
    const row = reasonCodes.indexOf(reason.code as ReasonCode)
    return {
      reason,
      rank: ranks.indexOf(rankOf(reason)),
      row: reason.code === 'node-unresponsive' ? -1 : row < 0 ? reasonCodes.length : row,
      missedBy:
        reason.code === 'node-unreachable'
          ? missing.filter((node) => node === reason.subject).length
          : 0,
    }
  })
  return keyed
    .sort((a, b) => a.rank - b.rank || a.row - b.row || b.missedBy - a.missedBy)
    .map(({ reason }) => reason)
}
