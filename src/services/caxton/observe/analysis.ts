import { Script, createContext } from 'node:vm'
import { CaxtonError } from '../base/errors.js'
import { stepOf } from './timeline.js'
import type { Step } from './timeline.js'
import type { TraceStore, Traced } from './trace-store.js'
import { timeOf } from './trace-store.js'

/** A failure and those that came of it. */
export interface Cascade {
  readonly step: Step
  readonly agent: string
  readonly followed: readonly Cascade[]
}

const hasFailed = (event: Traced): boolean =>
  event.kind === 'dead' || (event.kind === 'turn' && event.turn.error !== undefined)

interface Failure {
  readonly message: Traced['message']
  /** Where its consequences are listed. */
  readonly cascade: Cascade & { readonly followed: Cascade[] }
}

/** Failures as trees: an invocation belongs below the failed one that it asked, or else below the latest failure of its
 *  conversation. The earliest root comes first: it is where to look. */
export async function findCascades(trace: TraceStore, since: number): Promise<Cascade[]> {
  const conversations = new Map<string, Failure[]>()
  const roots: Cascade[] = []
  for await (const event of trace.read({ since })) {
    if (!hasFailed(event)) continue
    const { message } = event
    const { message_id: id, receiver, conversation_id: conversation } = message
    const earlier = conversations.get(conversation) ?? []
    conversations.set(conversation, earlier)
    // An invocation has an entry for each try, and one for its dead letter.
    if (
      earlier.findLast(
        (each) => each.message.message_id === id && each.message.receiver === receiver,
      )
    )
      continue
    const agent = event.kind === 'turn' ? event.turn.agent : receiver
    const asked = earlier.findLast((each) => each.message.during === id)
    const cause = asked ?? earlier.findLast((each) => !areSiblings(each.message, message))
    const isRepetition = asked === undefined && cause?.cascade.agent === agent
    const cascade = isRepetition ? cause.cascade : { step: stepOf(event), agent, followed: [] }
    if (!isRepetition) (cause?.cascade.followed ?? roots).push(cascade)
    earlier.push({ message, cascade })
  }
  return roots
}

/** Two agents that one turn has asked fail independently. */
const areSiblings = (one: Traced['message'], other: Traced['message']): boolean =>
  one.during !== undefined && one.during === other.during

export interface PatternRow {
  count: number
  readonly agent: string
  readonly reason: string
  readonly sample: string
}

const matchMsMax = 100
const textCharactersMax = 10_000

/** Counts what matches in contents, errors and logs, by agent and reason. */
export async function analyzeMessages(
  trace: TraceStore,
  { pattern, since }: { pattern: string; since: number },
): Promise<PatternRow[]> {
  const matches = readPattern(pattern)
  const found = new Map<string, PatternRow>()
  for await (const event of trace.read({ since })) {
    const text = textOf(event).slice(0, textCharactersMax)
    const first = matches(text)
    if (first === undefined) continue
    // Everything that is thrown begins with the same word, so a match in its message says more.
    const reason = matches(text.replace(/^\w*Error: /, '')) ?? first
    const agent = event.kind === 'turn' ? event.turn.agent : event.message.receiver
    const key = `${agent} ${reason.toLowerCase()}`
    const row = found.get(key)
    if (row === undefined) found.set(key, { count: 1, agent, reason, sample: around(text, reason) })
    else row.count += 1
  }
  return [...found.values()].sort((left, right) => right.count - left.count)
}

function textOf(event: Traced): string {
  const { content } = event.message
  const error =
    event.kind === 'turn' ? (event.turn.error ?? '') : event.kind === 'dead' ? event.reason : ''
  return `${error} ${typeof content === 'string' ? content : JSON.stringify(content)}`.trim()
}

function around(text: string, match: string): string {
  const start = Math.max(0, text.indexOf(match) - 30)
  return text.slice(start, start + 90).replaceAll(/\s+/g, ' ')
}

/** Words joined by | take linear time. Any other pattern runs under a time limit, because this is the thread of Raft. */
function readPattern(pattern: string): (text: string) => string | undefined {
  const expression = compile(pattern)
  if (/^[\w |:-]{1,200}$/.test(pattern)) return (text) => expression.exec(text)?.[0]
  const context = createContext({ expression })
  const script = new Script('expression.exec(text)?.[0]')
  return (text) => {
    context.text = text
    try {
      return script.runInContext(context, { timeout: matchMsMax }) as string | undefined
    } catch {
      throw new CaxtonError(
        'ERR_PATTERN',
        400,
        `the pattern took more than ${matchMsMax} ms for one message; use a simpler one`,
      )
    }
  }
}

function compile(pattern: string): RegExp {
  try {
    return new RegExp(pattern, 'i')
  } catch (error) {
    throw new CaxtonError('ERR_PATTERN', 400, (error as Error).message)
  }
}

/** The turns of a conversation, whole. */
export async function turnsOf(
  trace: TraceStore,
  conversation: string,
): Promise<Extract<Traced, { kind: 'turn' }>[]> {
  const turns: Extract<Traced, { kind: 'turn' }>[] = []
  for await (const event of trace.read({ text: JSON.stringify(conversation) })) {
    if (event.kind === 'turn' && event.message.conversation_id === conversation) turns.push(event)
  }
  return turns.sort((left, right) => timeOf(left) - timeOf(right))
}
