import { once } from 'node:events'
import { createServer } from 'node:http'
import type { ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'

/** A request that the model got. */
export interface ModelRequest {
  readonly model: string
  /** How many tool results it carried. */
  readonly step: number
  readonly body: string
  readonly key: unknown
  readonly authorization: unknown
}

export interface MockModel {
  readonly origin: string
  readonly requests: ModelRequest[]
  /** Awaited before a response begins (`token` is -1) and before each token of a stream. */
  gate: (request: ModelRequest, token: number) => Promise<void> | undefined
  /** The final answer. */
  tokens: readonly string[]
  readonly close: () => void
}

interface Query {
  readonly model: string
  readonly stream?: boolean
  readonly tools?: unknown
}

const toolSteps = 2
const usage = { prompt_tokens: 1, completion_tokens: 1, total_tokens: 2 }
const input = { city: 'Oslo' }

/** Speaks the chat APIs of OpenAI and Anthropic on loopback. Given tools, it calls `weather` twice before it answers. */
export async function startModel(): Promise<MockModel> {
  const server = createServer((incoming, response) => {
    const serve = async (body: string): Promise<void> => {
      const query = JSON.parse(body) as Query
      const step = body.match(/"role":"tool"|"type":"tool_result"/g)?.length ?? 0
      const { 'idempotency-key': key, authorization } = incoming.headers
      const request = { model: query.model, step, body, key, authorization }
      model.requests.push(request)
      await model.gate(request, -1)
      const call = query.tools !== undefined && step < toolSteps ? `call-${step}` : undefined
      const api = incoming.url?.endsWith('/messages') === true ? anthropic : openAi
      if (query.stream === true) await stream(response, api.events(call, model.tokens), request)
      else {
        response.setHeader('content-type', 'application/json')
        response.end(JSON.stringify(api.whole(call, model.tokens.join(''))))
      }
    }
    text(incoming)
      .then(serve)
      .catch(() => response.destroy())
  })
  async function stream(out: ServerResponse, events: Events, request: ModelRequest): Promise<void> {
    out.writeHead(200, { 'content-type': 'text/event-stream' }).write(events.head)
    for (const [token, event] of events.tokens.entries()) {
      await model.gate(request, token)
      out.write(event)
    }
    out.end(events.tail)
  }
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const model: MockModel = {
    origin: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    requests: [],
    gate: () => undefined,
    tokens: ['It ', 'is ', 'sunny ', '☀️'],
    close: () => server.close().closeAllConnections(),
  }
  return model
}

interface Events {
  readonly head: string
  readonly tokens: readonly string[]
  readonly tail: string
}

/** LangGraph replaces a message by a later one with the same id. */
const headOf = (call = 'final'): object => ({ id: `answer-${call}`, created: 1, model: 'mock' })
const toolCalls = (id: string): object[] => [
  {
    index: 0,
    id,
    type: 'function',
    function: { name: 'weather', arguments: JSON.stringify(input) },
  },
]
const chunk = (
  call: string | undefined,
  delta: object,
  finish_reason: string | null = null,
): string =>
  `data: ${JSON.stringify({ ...headOf(call), choices: [{ index: 0, delta, finish_reason }] })}\n\n`

const openAi = {
  whole(call: string | undefined, content: string): object {
    const said = call === undefined ? { content } : { content: null, tool_calls: toolCalls(call) }
    const finish_reason = call === undefined ? 'stop' : 'tool_calls'
    const message = { role: 'assistant', ...said }
    return { ...headOf(call), usage, choices: [{ index: 0, finish_reason, message }] }
  },
  events: (call: string | undefined, tokens: readonly string[]): Events => ({
    head: chunk(call, {
      role: 'assistant',
      tool_calls: call === undefined ? undefined : toolCalls(call),
    }),
    tokens: call === undefined ? tokens.map((content) => chunk(call, { content })) : [],
    tail: `${chunk(call, {}, call === undefined ? 'stop' : 'tool_calls')}data: [DONE]\n\n`,
  }),
}

const event = (type: string, data: object = {}): string =>
  `event: ${type}\ndata: ${JSON.stringify({ type, index: 0, ...data })}\n\n`
const message = { id: 'answer', type: 'message', role: 'assistant', usage: { output_tokens: 1 } }

const anthropic = {
  whole: (id: string | undefined, text: string): object => ({
    ...message,
    stop_reason: id === undefined ? 'end_turn' : 'tool_use',
    content: [
      id === undefined ? { type: 'text', text } : { type: 'tool_use', id, name: 'weather', input },
    ],
  }),
  events: (_: unknown, tokens: readonly string[]): Events => ({
    head:
      event('message_start', { message: { ...message, content: [] } }) +
      event('content_block_start', { content_block: { type: 'text', text: '' } }),
    tokens: tokens.map((text) =>
      event('content_block_delta', { delta: { type: 'text_delta', text } }),
    ),
    tail: event('content_block_stop') + event('message_stop'),
  }),
}
