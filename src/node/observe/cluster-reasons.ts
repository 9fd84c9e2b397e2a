/** The reasons of all nodes as one list. Pure. */
import type { ReasonFacts } from '../../console/facts.js'
import type { Reason } from '../../telemetry/explanations.js'
import { reasonTable } from '../../telemetry/reasons.js'
import type { ReasonCode } from '../../telemetry/reasons.js'
import type { Report } from './node-report.js'

interface Told extends Reason {
  readonly toldBy: string
}

/** Every node tells these of one and the same cause. */
const sharedCodes: readonly string[] = ['node-unreachable', 'no-leader'] satisfies ReasonCode[]

/** @param self the node that has gathered the reports. */
export function clusterReasons(
  reports: readonly Report[],
  self: string,
): Omit<ReasonFacts, 'sinceMs'>[] {
  const told = reports.flatMap(({ facts, reasons }) =>
    reasons.map((reason): Told => ({ ...reason, toldBy: facts.node })),
  )
  const silent = reports.filter(({ facts }) => facts.silentSinceMs !== null)
  const all = withoutEchoes([...told, ...silent.map(({ facts }) => unreported(facts.node, self))])
  const sentences = new Set<string>()
  const counts = new Map<string, number>()
  return all.flatMap((reason) => {
    const { code, subject, sentence, help, toldBy, canWait = false } = reason
    const isShared = sharedCodes.includes(code)
    const key = `${code} ${subject} ${isShared ? '' : toldBy}`
    const earlier = counts.get(key) ?? 0
    if (sentences.has(sentence) || (isShared && earlier > 0)) return []
    sentences.add(sentence)
    counts.set(key, earlier + 1)
    const id = `${key} ${earlier}`
    return { id, toldBy, code, subject, sentence, help, canWait, ...commandOf(reason) }
  })
}

const unreported = (node: string, self: string): Told => ({
  code: 'node-unreachable',
  subject: node,
  sentence: `${self} gets no report from ${node}.`,
  help: reasonTable['node-unreachable'].help,
  evidence: { node },
  toldBy: self,
})

/** A node that is gone is one reason, not one more for each of its partitions: the matrix shows those. */
function withoutEchoes(reasons: readonly Told[]): Told[] {
  const gone = reasons.flatMap(({ code, subject }) => (code === 'node-unreachable' ? subject : []))
  const isEcho = ({ code, evidence }: Reason): boolean =>
    code === 'replica-silent' &&
    String(evidence?.['value'])
      .split(' and ')
      .every((node) => gone.includes(node))
  return reasons.filter((reason) => !isEcho(reason))
}

/** The first code in a help that is a program with arguments; a product names its own program. Most work from any machine. */
function commandOf({ code, help, evidence, toldBy }: Told): Pick<ReasonFacts, 'command' | 'on'> {
  const command =
    help.split('`').find((part, at) => at % 2 === 1 && /^[a-z][a-z-]* [a-z-]/.test(part)) ?? null
  const startsNode = code === 'node-unreachable' || code === 'replica-silent'
  if (
    !startsNode &&
    !/^clustor (start|bench|log verify|log dump|recover force) /.test(command ?? '')
  )
    return { command }
  const named = evidence?.[code === 'replica-silent' ? 'value' : 'node']
  return { command, on: typeof named === 'string' ? named : toldBy }
}
