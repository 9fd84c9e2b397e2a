import { PassThrough, pipeline } from 'node:stream'
import { setTimeout as delay } from 'node:timers/promises'
import type { ConnectionOptions } from 'node:tls'
import { emitResponseWarnings, HttpClient, keysOf, readLines, warnUnknown } from 'clustor/service'
import type { HttpResponse } from 'clustor/service'
import type { RelayedCode } from '../base/error-codes.js'
import { CaxtonError } from '../base/errors.js'
import { isRecord, isText } from '../base/json.js'
import { reasonOf } from '../network/peers.js'
import type { Message } from './agent.js'
import { contentOfReply, envelopeOf } from './envelope.js'
import type { Envelope, Receipt, SendOptions } from './envelope.js'

export interface ClientOptions {
  /** The API addresses of the nodes, such as `https://node-1:8080`. By default those of `CAXTON_SERVER`, or port 8080 here. */
  readonly servers?: readonly string[]
  /** One of `security.api.keys`. `CAXTON_API_KEY` by default. */
  readonly apiKey?: string
  /** `ca` for the cluster's authority, and `cert` and `key` for a client certificate. */
  readonly tls?: ConnectionOptions
}

export interface RequestOptions extends SendOptions {
  /** For the whole request, including retries. 60,000 by default, at most 600,000. */
  readonly timeoutMs?: number
  /** Stops waiting. A message that was accepted still takes effect. */
  readonly signal?: AbortSignal
}

/** `reset` means that the turn runs again: discard the text so far. `reply` is the last event. */
export type StreamEvent<Reply = unknown> =
  | { readonly type: 'delta'; readonly text: string }
  | { readonly type: 'reset' }
  | { readonly type: 'reply'; readonly content: Reply }

type Deadline = Pick<RequestOptions, 'timeoutMs' | 'signal'>

/** A message, or a request about an invocation. */
type Body =
  | Envelope
  | {
      readonly id: string
      readonly name?: string
      readonly content?: unknown
      readonly force?: boolean | undefined
    }

const clientKeys = keysOf<ClientOptions>({ servers: 0, apiKey: 0, tls: 0 })
const requestKeys = keysOf<RequestOptions>({
  key: 0,
  messageId: 0,
  conversationId: 0,
  timeoutMs: 0,
  signal: 0,
})
/** Ignoring it would let a repeated message take effect twice. */
const harmfulKeys = { idempotencyKey: 'use messageId' }
const resultRoute = '/v1/invocations/result'
const waitingRoutes = ['/v1/ask', resultRoute]
const defaultTimeoutMs = 60_000
/** Lets the node report a timeout first, since it can tell that the message was accepted. */
const graceMs = 2_000
/** A node accepts or queues a message within 15 s, so one that is silent for longer is given up. */
const sendTimeoutMs = 20_000
/** A request that waits for a turn leaves a frozen node within this time. */
const frozenMs = 30_000
const pauseMsMin = 50
const pauseMsMax = 1_000

/** Sends messages to agents. A request that meets a dead node, an election or a full mailbox is repeated under the same message id,
 *  at the next node, so it takes effect once. Every method throws `CaxtonError`, or the reason of its signal. */
export class CaxtonClient {
  readonly #servers: readonly string[]
  readonly #headers: Readonly<Record<string, string>>
  readonly #http: HttpClient
  /** The last message of each conversation that a node has only queued. No later one may overtake it at another node. */
  readonly #queued = new Map<string, string>()
  #current = 0

  constructor(options: ClientOptions = {}) {
    warnUnknown('CaxtonClient', options, clientKeys)
    const { servers, apiKey = process.env.CAXTON_API_KEY, tls } = options
    const given = servers ?? (process.env.CAXTON_SERVER ?? '127.0.0.1:8080').split(',')
    this.#servers = given.map((server) => (server.includes('://') ? server : `http://${server}`))
    const isValid = (server: string): boolean => /^https?:/.test(server) && URL.canParse(server)
    if (given.length === 0 || !this.#servers.every(isValid)) {
      const message = `servers is ${JSON.stringify(given)}; it must list HTTP addresses`
      throw new CaxtonError('ERR_CONFIG', 0, message)
    }
    const authorization = apiKey === undefined ? {} : { authorization: `Bearer ${apiKey}` }
    this.#headers = { 'content-type': 'application/json', ...authorization }
    this.#http = new HttpClient(tls)
  }

  /** Resolves when the message is durable, before the agent has handled it. */
  async send(agent: string, content: unknown, options: RequestOptions = {}): Promise<Receipt> {
    const message = envelopeOf(agent, content, options)
    const receipt = (await this.#json('/v1/messages', message, options)) as Receipt
    if (receipt.queued === true && options.conversationId !== undefined)
      this.#queued.set(receipt.conversation_id, receipt.message_id)
    else this.#queued.delete(receipt.conversation_id)
    return receipt
  }

  /** @returns the content of the agent's reply.
   *  @throws ERR_AGENT_FAILED when the turn failed; ERR_NO_ANSWER when the message still waits: ask again under its id. */
  async ask<Reply = unknown>(
    agent: string,
    content: unknown,
    options: RequestOptions = {},
  ): Promise<Reply> {
    const reply = await this.#json('/v1/ask', envelopeOf(agent, content, options), options)
    return contentOfReply(reply as Message) as Reply
  }

  /** As `ask`, but first yields the text that the agent writes with `ctx.write`. */
  async *stream<Reply = unknown>(
    agent: string,
    content: unknown,
    options: RequestOptions = {},
  ): AsyncGenerator<StreamEvent<Reply>, void> {
    const message = { ...envelopeOf(agent, content, options), stream: true }
    let hasText = false
    for await (const row of this.#rows('/v1/ask', message, options)) {
      if (isText(row.delta)) {
        hasText = true
        yield { type: 'delta', text: row.delta }
      } else if (row.reset === true) {
        if (hasText) yield { type: 'reset' }
        hasText = false
      } else {
        // A node of an earlier release ignores `stream`, and answers with the reply alone.
        yield { type: 'reply', content: contentOfReply((row.reply ?? row) as Message) as Reply }
      }
    }
  }

  /** Waits until an invocation has ended, also one that `send` started. @returns what its handler returned.
   *  @param id `agent/key@messageId`.
   *  @throws ERR_AGENT_FAILED when it failed or was cancelled; ERR_NO_ANSWER while it goes on; ERR_EXPIRED; ERR_NO_INVOCATION. */
  async result<Result = unknown>(id: string, options: Deadline = {}): Promise<Result> {
    const answer = await this.#json(resultRoute, { id }, options)
    const { status, reply } = answer as { status: string; reply: Message | null }
    if (reply !== null) return contentOfReply(reply) as Result
    throw new CaxtonError(
      'ERR_NO_ANSWER',
      504,
      `${id} has no result yet; its status is ${status}`,
      {
        help: 'call result again',
        details: { status },
      },
    )
  }

  /** Gives an invocation the value that it awaits with `ctx.signal`. A repetition with the same value has no effect.
   *  @param id `ctx.invocationId`, or `agent/key` for the current turn of that instance.
   *  @throws ERR_NO_INVOCATION when it has ended without this signal; ERR_SIGNAL_CONFLICT when it has got another value under this name. */
  async signal(
    id: string,
    name: string,
    content: unknown = null,
    options: Deadline = {},
  ): Promise<void> {
    await this.#json('/v1/invocations/signal', { id, name, content }, options)
  }

  /** Cancels an invocation; with `force` it gets no chance to compensate. Needs the role `operator`. @throws ERR_NO_INVOCATION */
  async cancel(id: string, options: Deadline & { readonly force?: boolean } = {}): Promise<void> {
    const { force, ...deadline } = options
    await this.#json('/v1/invocations/cancel', { id, force }, deadline)
  }

  /** Closes the connections. Idle ones do not keep a process alive, so this is optional. */
  close(): void {
    this.#http.close()
  }

  async #json(route: string, message: Body, options: RequestOptions): Promise<unknown> {
    let last: Row | undefined
    for await (const row of this.#rows(route, message, options)) last = row
    return last
  }

  /** The rows of the response, with a `reset` before those of each retry. */
  async *#rows(route: string, message: Body, options: RequestOptions): AsyncGenerator<Row> {
    warnUnknown('a message', options, requestKeys, harmfulKeys)
    const { timeoutMs = defaultTimeoutMs, signal } = options
    const end = performance.now() + timeoutMs
    const after = 'receiver' in message ? this.#queued.get(message.conversation_id) : undefined
    for (let pauseMs = pauseMsMin; ; pauseMs = Math.min(2 * pauseMs, pauseMsMax)) {
      const position = this.#current
      const url = new URL(route, this.#servers[position])
      const leftMs = Math.max(1, Math.floor(end - performance.now()))
      const body = JSON.stringify({ ...message, after, timeout_ms: leftMs })
      const deadlineMs = Math.min(
        leftMs + graceMs,
        waitingRoutes.includes(route) ? Infinity : sendTimeoutMs,
      )
      const request = { method: 'POST', headers: this.#headers, body, deadlineMs, frozenMs, signal }
      try {
        yield* rowsOf(await this.#http.request(url, request))
        return
      } catch (cause) {
        signal?.throwIfAborted()
        const error = cause instanceof CaxtonError ? cause : unreachable(url, message, cause)
        if (!mayRetry(error)) throw error
        if (performance.now() + pauseMs >= end) throw withMessageId(error, message)
      }
      this.#current = (position + 1) % this.#servers.length
      yield { reset: true }
      await delay(pauseMs, undefined, { signal }).catch(() => signal?.throwIfAborted())
    }
  }
}

type Row = Readonly<Record<string, unknown>>

const readAheadBytes = 16 * 1024 * 1024

/** A JSON response is one row. @throws what the node refused, and a plain error for a response that breaks off. */
async function* rowsOf(response: HttpResponse): AsyncGenerator<Row> {
  const { status, headers, body } = response
  emitResponseWarnings(headers)
  if (status >= 300) throw refusalOf(status, await response.json().catch(() => null))
  if (headers['content-type']?.includes('ndjson') !== true) {
    yield (await response.json()) as Row
    return
  }
  // Reading ahead lets a response end within its deadline, however slowly the rows are taken.
  const ahead = pipeline(body, new PassThrough({ highWaterMark: readAheadBytes }), () => undefined)
  try {
    for await (const line of readLines(ahead, { dropsUnfinished: true })) {
      const row = JSON.parse(line) as Row
      if (row.error !== undefined) throw refusalOf(streamStatuses[String(row.code)] ?? 500, row)
      yield row
      if (row.reply !== undefined) return
    }
  } finally {
    body.destroy()
  }
  throw new Error('the stream ended before the reply')
}

/** An error in the middle of a stream has no status of its own. */
const streamStatuses: Readonly<Record<string, number>> = {
  ERR_NO_ANSWER: 504,
  ERR_NO_LEADER: 503,
  ERR_UNREACHABLE: 503,
}

function refusalOf(status: number, body: unknown): CaxtonError {
  const given = isRecord(body) ? body : {}
  // The engine's own refusals have the error as an object.
  const { code, message = given.error } = isRecord(given.error) ? given.error : given
  if (!isText(code) || !isText(message))
    return new CaxtonError(
      'ERR_UNREACHABLE',
      status,
      `the server answered ${status} without a code`,
    )
  const help = isText(given.help) ? given.help : null
  return new CaxtonError(code as RelayedCode, status, message, { help, details: given.details })
}

/** Any of the attempts may still be accepted. The caller can repeat the message safely only with its id, which may be generated. */
function withMessageId(error: CaxtonError, message: Body): CaxtonError {
  const { code, status, help, details } = error
  if (!('receiver' in message)) return error
  return new CaxtonError(code, status, error.message, {
    help,
    details: { ...(isRecord(details) ? details : {}), message_id: message.message_id },
  })
}

function unreachable(url: URL, message: Body, cause: unknown): CaxtonError {
  const reason = reasonOf(cause)
  // Waiting does not mend a certificate.
  const status = /CERT|SSL|TLS|SIGNATURE/.test(reason) ? 0 : 503
  const text = `${url.origin} does not answer: ${reason}`
  if (!('receiver' in message))
    return new CaxtonError('ERR_UNREACHABLE', status, text, {
      help: 'repeat the request with the id of the invocation',
    })
  const id = message.message_id
  return new CaxtonError('ERR_UNREACHABLE', status, text, {
    help: `the message may have been accepted; repeat it with the messageId ${id}`,
    details: { message_id: id },
  })
}

/** 502 comes from a load balancer whose node has died. */
const mayRetry = ({ status }: CaxtonError): boolean => [429, 502, 503].includes(status)
