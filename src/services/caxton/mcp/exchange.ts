import {
  CLIENT_CAPABILITIES_META_KEY,
  INVALID_PARAMS,
  ProtocolError,
  inputRequired,
} from '@modelcontextprotocol/server'
import type {
  ClientCapabilities,
  InputRequest,
  InputRequiredResult,
  ServerContext,
} from '@modelcontextprotocol/server'
import { CaxtonError } from '../base/errors.js'
import type { Host } from '../host/host.js'
import { cancelsWithCaller } from '../invocations/cancel-with-caller.js'
import { cancelInvocation } from '../invocations/control.js'
import { receiverFor, refOfRequest } from '../invocations/requests.js'
import { questionTimeoutMs } from '../messages/callers.js'
import type { Caller } from '../messages/callers.js'
import { readQuestion } from '../messages/intake.js'
import type { CallerQuestion, Notice } from '../sandbox/protocol.js'
import { addressOf } from '../state/address.js'
import { findInvocation, invocationId, isCancelPending } from '../state/invocations.js'
import type { Message, Waiting } from '../state/types.js'

/** One request of a client. */
export interface Visit {
  readonly host: Host
  readonly context: ServerContext
  /** What a client of 2025 said when its session began. One of 2026 says it with each request. */
  readonly session: ClientCapabilities | undefined
  /** Whether the client has aborted the request, rather than the end of its session or of this node. */
  readonly isCancelled: () => boolean
}

const questions = {
  sample: { method: 'sampling/createMessage', capability: 'sampling' },
  elicit: { method: 'elicitation/create', capability: 'elicitation' },
} as const

const answerTimeoutMs = 5 * questionTimeoutMs

/** Asks an agent for a client. When the agent asks back, a client of 2026 gets `input_required` and repeats its request with the
 *  response; that request goes on with the same turn. */
export async function askAgent<Result>(
  visit: Visit,
  given: { readonly receiver: string; readonly content: unknown },
  resultOf: (answer: Message) => Result,
): Promise<Result | InputRequiredResult> {
  const resumed = visit.context.mcpReq.requestState<string>()
  const exchange =
    resumed === undefined
      ? new Exchange(visit, readQuestion({ ...given, receiver: receiverOf(visit, given.receiver) }))
      : visit.host.callers.here.get(resumed)
  if (!(exchange instanceof Exchange)) {
    throw new ProtocolError(
      INVALID_PARAMS,
      `no call waits for this response on ${visit.host.id}: it took too long, or began on another node`,
    )
  }
  const next = await exchange.next(visit)
  return 'answer' in next ? resultOf(next.answer) : next.required
}

/** The instance of an agent that a request is for: the key in the URL, or the client's session if the agent has `sessionKeys`. */
export function receiverOf({ host, context }: Visit, agent: string): string {
  const url = context.http?.req?.url
  const key = url === undefined ? null : new URL(url).searchParams.get('key')
  if (key === '')
    throw new CaxtonError(
      'ERR_INVALID_MESSAGE',
      400,
      'the key in the URL is empty; name one, or leave out ?key=',
    )
  if (key !== null) return addressOf(agent, key)
  return receiverFor(host.machine.residents.get(agent)?.agent ?? { name: agent }, context.sessionId)
}

/** A message of a client on its way through an agent. */
class Exchange implements Caller {
  readonly #message: Message
  /** Undefined for a fast agent, which has no invocations. */
  readonly #accepted: Promise<unknown> | undefined
  readonly #answer: Promise<Message>
  readonly #open = new Map<
    string,
    { request: InputRequest; respond: (response: unknown) => void }
  >()
  #visit: Visit
  #count = 0
  #lastProgress: Extract<Notice, { progress: number }> | undefined
  /** Present once the client has aborted its request. */
  #cancellation: Promise<void> | undefined
  #asked: () => void = () => undefined

  constructor(visit: Visit, message: Message) {
    const {
      callers,
      delivery: { router },
      machine,
      id,
    } = visit.host
    const question = { ...message, caller: id }
    const isFast = machine.residents.get(message.receiver)?.agent.fast === true
    this.#accepted = isFast ? undefined : router.submit(question)
    this.#visit = visit
    this.#message = message
    callers.here.set(message.message_id, this)
    const answer =
      this.#accepted?.then(() =>
        router.result(question, answerTimeoutMs).catch((error: unknown) => {
          throw withInvocation(error as CaxtonError, message)
        }),
      ) ?? router.ask(question, answerTimeoutMs)
    this.#answer = answer.finally(() => callers.here.delete(message.message_id))
  }

  async next(visit: Visit): Promise<{ answer: Message } | { required: InputRequiredResult }> {
    this.#visit = visit
    for (const [key, response] of Object.entries(visit.context.mcpReq.inputResponses ?? {}))
      this.#open.get(key)?.respond(response)
    const asked = new Promise<null>((resolve) => {
      this.#asked = () => resolve(null)
    })
    const answer =
      this.#open.size > 0 ? null : await this.#cancellable(Promise.race([this.#answer, asked]))
    if (answer !== null) return { answer }
    const inputRequests = Object.fromEntries(
      [...this.#open].map(([key, { request }]) => [key, request]),
    )
    return { required: inputRequired({ inputRequests, requestState: this.#message.message_id }) }
  }

  async tell(notices: readonly Notice[]): Promise<void> {
    const { mcpReq } = this.#visit.context
    const progressToken = mcpReq._meta?.progressToken
    for (const notice of notices) {
      if (typeof notice === 'string') {
        // eslint-disable-next-line @typescript-eslint/no-deprecated -- Clients of 2025 expect it.
        await mcpReq.log('info', notice, this.#message.receiver)
      } else if (progressToken !== undefined && 'progress' in notice && this.#isNews(notice)) {
        this.#lastProgress = notice
        await mcpReq.notify({
          method: 'notifications/progress',
          params: { ...notice, progressToken },
        })
      }
    }
  }

  async ask({ op, params }: CallerQuestion): Promise<unknown> {
    const { method, capability } = questions[op]
    const {
      session,
      context: { mcpReq },
    } = this.#visit
    const envelope = mcpReq.envelope as Record<string, ClientCapabilities> | undefined
    if ((session ?? envelope?.[CLIENT_CAPABILITIES_META_KEY])?.[capability] === undefined) {
      throw new Error(`the MCP client does not offer ${capability}`)
    }
    if (session === undefined) return this.#require({ method, params } as InputRequest)
    try {
      return await mcpReq.send(
        { method, params },
        { timeout: questionTimeoutMs, signal: mcpReq.signal },
      )
    } catch (error) {
      // The turn throws the cancellation here. If this error came first, the cancellation would hit the compensation.
      if (await this.#isCancelPending()) await this.#answer
      throw error
    }
  }

  /** A turn that is tried again begins its progress again, which MCP does not allow. */
  #isNews({ progress, total, message }: Extract<Notice, { progress: number }>): boolean {
    const last = this.#lastProgress
    if (last?.progress !== progress) return progress > (last?.progress ?? -Infinity)
    return message !== last.message || total !== last.total
  }

  /** Passes a cancellation on for as long as the current request waits. */
  async #cancellable<Result>(waiting: Promise<Result>): Promise<Result> {
    const visit = this.#visit
    const { signal } = visit.context.mcpReq
    const cancel = (): void => {
      this.#cancellation = this.#cancel(visit)
    }
    if (signal.aborted) cancel()
    signal.addEventListener('abort', cancel)
    try {
      return await waiting
    } finally {
      signal.removeEventListener('abort', cancel)
    }
  }

  async #isCancelPending(): Promise<boolean> {
    if (this.#cancellation === undefined) return false
    await this.#cancellation
    return isCancelPending(await this.#readWaiting())
  }

  #readWaiting(): Promise<Waiting | undefined> {
    const ref = refOfRequest(this.#message)
    return this.#visit.host.partition.read(
      ({ residents }) => findInvocation(residents, ref)?.waiting,
      { anywhere: true },
    )
  }

  /** MCP reports a client's timeout in the same way as a user's cancellation, so the agent must opt in. */
  async #cancel({ host, isCancelled }: Visit): Promise<void> {
    if (this.#accepted === undefined || !isCancelled()) return
    const id = invocationId(refOfRequest(this.#message))
    try {
      await this.#accepted
      const waiting = await this.#readWaiting()
      if (!cancelsWithCaller(host.machine, this.#message.receiver)) return
      // A turn that has made calls under the rules before format 3 would end without its compensation.
      if (isCancelled() && waiting?.answers === undefined) await cancelInvocation(host, id)
    } catch (error) {
      const { code, message } = error as CaxtonError
      if (code !== 'ERR_NO_INVOCATION')
        host.events.tell('warning', `${id} was not cancelled: ${message}`)
    }
  }

  #require(request: InputRequest): Promise<unknown> {
    this.#count += 1
    const key = `question-${this.#count}`
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => {
        this.#open.delete(key)
        reject(new Error(`the MCP client has not answered within ${questionTimeoutMs} ms`))
      }, questionTimeoutMs).unref()
      const respond = (response: unknown): void => {
        clearTimeout(timer)
        this.#open.delete(key)
        resolve(response)
      }
      this.#open.set(key, { request, respond })
      this.#asked()
    })
  }
}

/** MCP has no working tasks and no message ids, so a client that took this for a failure would have the effect twice. */
function withInvocation(error: CaxtonError, message: Message): CaxtonError {
  if (error.code !== 'ERR_UNREACHABLE' && error.code !== 'ERR_NO_ANSWER') return error
  const id = invocationId(refOfRequest(message))
  const text = `${error.message}. The call is still running, so do not repeat it; POST /v1/invocations/result returns its result for the id ${id}`
  return new CaxtonError(error.code, error.status, text)
}

/** @throws the reason when the agent's turn failed. */
export function contentOf({ performative, content, sender }: Message): unknown {
  if (performative === 'failure') throw new Error(`${sender} failed: ${JSON.stringify(content)}`)
  return content
}
