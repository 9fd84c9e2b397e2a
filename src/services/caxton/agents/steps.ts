/** The kinds of step in a journal. Questions to other agents are not here: the log itself carries them. */
import { isRecord } from '../base/json.js'
import type { Settings } from '../config/settings.js'
import { cancelRemote, performRemote } from '../remote/step.js'
import type { Reach } from '../remote/step.js'
import type { A2aCall, TaskRecord } from '../remote/calls.js'
import type { Call, CallerQuestion } from '../sandbox/protocol.js'
import { invocationsGate } from '../state/commands.js'
import type { Agent, Message } from '../state/types.js'
import { grantedHeaders, networkFetch } from './fetch.js'
import type { fetchGranted } from './fetch.js'
import type { Previews } from './previews.js'

/** How a node reaches the world outside the log. */
export interface StepPorts {
  readonly settings: Pick<Settings, 'node.fetch_timeout'>
  /** Replaces the network for the MCP and A2A clients, in the test harness. */
  readonly transport?: typeof fetch
  readonly fetch: typeof fetchGranted
  readonly callers: { ask(message: Message, question: CallerQuestion): Promise<unknown> }
}

export interface StepContext {
  readonly ports: StepPorts
  readonly agent: Agent
  /** Of its instance. */
  readonly address: string
  readonly message: Message
  /** The same in every try, so that the other side can recognize a repetition. */
  readonly key: string
  /** Aborted when the agent no longer wants the answer. */
  readonly signal: AbortSignal
  /** Present when a client waits for what the turn writes. */
  readonly previews?: Previews | undefined
  readonly onStreaming?: () => void
  /** Present in format 3. */
  readonly task?: TaskRecord
}

export type OutsideCall = Exclude<Call, { op: 'ask' }>

interface StepKind<Kind> {
  /** @returns a JSON value. What it throws, the agent gets as an error. */
  perform(call: Kind, context: StepContext): Promise<unknown>
  /** Whether an answer is a failure that another try may mend. Errors always are. */
  hasFailed?(value: unknown): boolean
}

const timeoutMsMax = 2 ** 31 - 1
const cancelTimeoutMs = 30_000

const askCaller: StepKind<CallerQuestion> = {
  perform: (call, { ports, message, signal }) =>
    new Promise((resolve, reject) => {
      signal.addEventListener('abort', () => reject(signal.reason as Error))
      ports.callers.ask(message, call).then(resolve, reject)
    }),
}

const steps: { readonly [Op in OutsideCall['op']]: StepKind<OutsideCall & { op: Op }> } = {
  fetch: {
    perform: (call, { ports, agent, key, signal, previews, onStreaming }) => {
      const preview = previews?.of(call.id)
      return ports
        .fetch(agent, call, key, { signal, onStreaming, onPart: preview?.onPart })
        .finally(preview?.end)
    },
    hasFailed: (value) => {
      const status = isRecord(value) ? Number(value.status) : 0
      return status === 408 || status === 429 || status >= 500
    },
  },
  remote: {
    perform: (call, context) => performRemote(call, reachOf(context)),
  },
  sleep: {
    perform: ({ ms }, { signal }) =>
      new Promise((resolve) => {
        const timer = setTimeout(() => resolve(null), Math.min(Math.max(ms, 0), timeoutMsMax))
        signal.addEventListener('abort', () => {
          clearTimeout(timer)
          resolve(null)
        })
      }),
  },
  signal: {
    perform: (_call, { agent }) => {
      const remedy =
        agent.fast === true
          ? 'without --fast'
          : `again once the feature gate ${invocationsGate} is open`
      throw new Error(`${agent.name} cannot wait for a signal; deploy it ${remedy}`)
    },
  },
  sample: askCaller,
  elicit: askCaller,
}

const reachOf = ({
  ports,
  agent,
  key,
  signal,
  task,
}: Omit<StepContext, 'address' | 'message'>): Reach => ({
  transport: ports.transport ?? networkFetch,
  headersFor: (url, given) => grantedHeaders(agent, url, given),
  timeoutMs: ports.settings['node.fetch_timeout'],
  key,
  signal,
  task,
})

/** Resolves when the task has ended. @throws if its server refuses, or takes too long. */
export function cancelRemoteTask(
  call: A2aCall,
  taskId: string,
  { ports, agent, key }: Pick<StepContext, 'ports' | 'agent' | 'key'>,
): Promise<void> {
  const signal = AbortSignal.timeout(cancelTimeoutMs)
  return cancelRemote(call, taskId, reachOf({ ports, agent, key: `${key}-cancel`, signal }))
}

const kindOf = ({ op }: OutsideCall): StepKind<OutsideCall> => steps[op]

export const errorText = (error: string): string => JSON.stringify({ error })

export const timeoutText = (what: string, timeoutMs: number | undefined): string =>
  JSON.stringify({ error: `${what} within ${timeoutMs} ms`, name: 'TimeoutError' })

/** @returns a JSON value. @throws why the call failed. */
export const perform = (call: OutsideCall, context: StepContext): Promise<unknown> =>
  kindOf(call).perform(call, context)

/** @returns the answer as the journal keeps it. */
export async function performStep(call: OutsideCall, context: StepContext): Promise<string> {
  const timeoutMs = call.op === 'fetch' ? call.timeoutMs : undefined
  const deadline =
    timeoutMs === undefined
      ? undefined
      : AbortSignal.timeout(Math.min(Math.max(Math.ceil(timeoutMs), 0), timeoutMsMax))
  const signal =
    deadline === undefined ? context.signal : AbortSignal.any([context.signal, deadline])
  try {
    return JSON.stringify({ value: await perform(call, { ...context, signal }) })
  } catch (error) {
    if (deadline?.aborted === true) return timeoutText('the server has not answered', timeoutMs)
    return errorText((error as Error).message)
  }
}

/** @returns the error or the status of a step that failed; undefined for one that did not. */
export function failureIn(call: Call, answer: string): string | undefined {
  const { value, error } = JSON.parse(answer) as { value?: { status?: unknown }; error?: string }
  if (error !== undefined || call.op === 'ask') return error
  return kindOf(call).hasFailed?.(value) === true ? String(value?.status) : undefined
}
