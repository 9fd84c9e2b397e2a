/** The A2A client, for versions 1.0 and 0.3. It runs on the node, and in the command that deploys a proxy. */
import { setTimeout as delay } from 'node:timers/promises'
import { AgentCard, SendMessageRequest, TaskState, taskStateToJSON } from '@a2a-js/sdk'
import type { Message, Task } from '@a2a-js/sdk'
import {
  ClientFactory,
  DefaultAgentCardResolver,
  JsonRpcTransportFactory,
  RestTransportFactory,
} from '@a2a-js/sdk/client'
import type { Client } from '@a2a-js/sdk/client'
import { A2AError } from '@a2a-js/sdk/errors'
import { isText } from '../base/json.js'
import type { A2aCall, A2aEndpoint, A2aOutcome, Connection, TaskRecord } from './calls.js'
import { contentOfParts, includesJson, partsOfContent } from './parts.js'

const legacyCompat = { enabled: true }
const bindings = ['JSONRPC', 'HTTP+JSON']
const cancelPausesMs = [500, 1_000, 2_000]
const pollMsMin = 100
const pollMsMax = 2_000

/** @returns null when there is no agent card below the URL. @throws when the card offers no interface over HTTP. */
export async function findEndpoint(
  url: string,
  connection: Connection,
): Promise<A2aEndpoint | null> {
  const found = await readCard(url, connection).catch(() => null)
  if (found === null || found.supportedInterfaces.length === 0) return null
  const usable = bindings.flatMap((binding) =>
    found.supportedInterfaces.filter((each) => each.protocolBinding.toUpperCase() === binding),
  )
  const chosen = usable.find(({ protocolVersion }) => protocolVersion.startsWith('1.')) ?? usable[0]
  if (chosen === undefined)
    throw new Error(`its agent card offers neither ${bindings.join(' nor ')}`)
  return {
    ...chosen,
    protocolVersion: chosen.protocolVersion === '' ? '1.0' : chosen.protocolVersion,
    inputModes: found.defaultInputModes,
    outputModes: found.defaultOutputModes,
  }
}

/** Fields that are required but not needed here may be missing. */
async function readCard(url: string, { fetch, signal }: Connection): Promise<AgentCard | null> {
  const place = `${url.replace(/\/$/, '')}/.well-known/agent-card.json`
  const response = await fetch(place, { headers: { 'a2a-version': '1.0' }, signal })
  if (!response.ok) return null
  const lists = { defaultInputModes: [], defaultOutputModes: [] }
  const card = { capabilities: {}, ...lists, ...((await response.json()) as object), skills: [] }
  return AgentCard.fromJSON(new DefaultAgentCardResolver({ legacyCompat }).normalizeAgentCard(card))
}

/** Sends a message and follows its task until that ends or needs input. What the agent reports is an outcome, and is not tried again.
 *  @param task if given, the server is asked for the task's id at once, and a task that is recorded there is not started again.
 *  @throws when the agent gave no answer, or a recorded task has not ended by the deadline. */
export async function sendMessage(
  call: A2aCall,
  connection: Connection,
  task?: TaskRecord,
): Promise<A2aOutcome> {
  const { messageId, contextId, taskId, inputModes, outputModes } = call
  const client = await clientOf(call, connection)
  const request = SendMessageRequest.fromJSON({
    message: { messageId, contextId, taskId, role: 'ROLE_USER' },
    configuration: { acceptedOutputModes: outputModes, returnImmediately: task !== undefined },
  })
  const acceptsJson = inputModes.length === 0 || includesJson(inputModes)
  request.message?.parts.push(...partsOfContent(call.content, { acceptsJson }))
  let sent: Message | Task
  try {
    const options = { signal: connection.signal }
    sent = await (task?.id === undefined
      ? client.sendMessage(request, options)
      : client.getTask({ id: task.id, tenant: '' }, options))
  } catch (error) {
    if (!isRefusal(error)) throw error
    return { content: null, failure: { error: error.message, state: 'rejected' } }
  }
  if ('messageId' in sent) return { content: contentOfParts(sent.parts, '\n') }
  if (task?.id === undefined && isRunning(sent)) await task?.record(sent.id)
  const ended = await follow(client, sent, connection)
  if (task !== undefined && isRunning(ended)) throw new Error(`the task ${ended.id} has not ended`)
  return outcomeOf(ended)
}

/** Waits for the end of the task, which may compensate first. @throws if it goes on. */
export async function cancelTask(
  endpoint: A2aEndpoint,
  id: string,
  connection: Connection,
): Promise<void> {
  const client = await clientOf(endpoint, connection)
  const { signal } = connection
  const request = async ([pauseMs, ...later]: number[]): Promise<Task> => {
    try {
      return await client.cancelTask({ id, tenant: '', metadata: {} }, { signal })
    } catch (error) {
      if (pauseMs === undefined || isRefusal(error)) throw error
      await delay(pauseMs, undefined, { signal })
      return request(later)
    }
  }
  const task = await request(cancelPausesMs)
  if (isRunning(await follow(client, task, connection))) throw new Error('it is still working')
}

function clientOf(endpoint: A2aEndpoint, { fetch }: Connection): Promise<Client> {
  // The SDK drops the status of a response that holds a JSON-RPC error.
  const fetchImpl: typeof fetch = async (target, init) => {
    const response = await fetch(target, init)
    if (response.status !== 429 && response.status !== 503) return response
    throw new Error(`status ${response.status}: ${await response.text()}`)
  }
  const options = { fetchImpl, legacyCompat }
  // eslint-disable-next-line @typescript-eslint/no-unsafe-class-instance-assignment -- The SDK declares its options as classes, but does not export them all.
  const transports = [new JsonRpcTransportFactory(options), new RestTransportFactory(options)]
  const card = AgentCard.fromJSON({ supportedInterfaces: [endpoint] })
  return new ClientFactory({ transports }).createFromAgentCard(card)
}

/** The SDK reports an overloaded or broken HTTP server as an A2AError too. */
function isRefusal(error: unknown): error is A2AError {
  const { statusCode = 400 } = error as { statusCode?: number }
  return error instanceof A2AError && statusCode < 500 && statusCode !== 429
}

/** @returns the task as it was last seen, when the deadline comes first. The message is delivered, so a failed poll does not throw. */
async function follow(client: Client, first: Task, { signal }: Connection): Promise<Task> {
  let task = first
  let pauseMs = pollMsMin
  while (isRunning(task) && !signal.aborted) {
    const known = task
    task = await delay(pauseMs, undefined, { signal })
      .then(() => client.getTask({ id: known.id, tenant: '' }, { signal }))
      .catch(() => known)
    pauseMs = Math.min(2 * pauseMs, pollMsMax)
  }
  return task
}

const isRunning = ({ status }: Task): boolean =>
  status?.state === TaskState.TASK_STATE_SUBMITTED || status?.state === TaskState.TASK_STATE_WORKING

function outcomeOf({ id, contextId, status, artifacts }: Task): A2aOutcome {
  const said = contentOfParts(status?.message?.parts ?? [], '\n')
  const made = artifacts.flatMap(({ parts }) => parts)
  const content = made.length === 0 ? said : contentOfParts(made, '\n')
  if (status?.state === TaskState.TASK_STATE_COMPLETED) return { content }
  const state = taskStateToJSON(status?.state ?? TaskState.TASK_STATE_UNSPECIFIED)
    .replace('TASK_STATE_', '')
    .replace('_', '-')
    .toLowerCase()
  const reason = said === '' ? '' : `: ${isText(said) ? said : JSON.stringify(said)}`
  const error = `the remote task is in state ${state}${reason}`
  return { content, failure: { error, state, task_id: id, context_id: contextId } }
}
