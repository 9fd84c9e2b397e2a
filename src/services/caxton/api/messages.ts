import type { FastifyInstance } from 'fastify'
import { CaxtonError, expired } from '../base/errors.js'
import { isRecord } from '../base/json.js'
import type { Host } from '../host/host.js'
import { readId, readMessages, readQuestion } from '../messages/intake.js'
import { parseInvocationId } from '../state/invocations.js'
import type { Message } from '../state/types.js'
import { streamAnswer } from './streamed-ask.js'

/** A request stays in memory for so long, even if its client has left. */
const timeoutMsMax = 600_000

/** Messages from outside: sent, or asked and waited for. */
export function messageRoutes(host: Host, app: FastifyInstance): void {
  app.post('/v1/messages', async ({ body }, reply) => {
    const isBatch = isRecord(body) && 'messages' in body
    const messages = readMessages(isBatch ? body.messages : [body])
    const { repeated = [], ...receipt } = await host.delivery.router.send(messages, readAfter(body))
    const first = await firstConversations(host, repeated)
    const ids = messages.map((message) => ({
      message_id: message.message_id,
      conversation_id: first.get(message) ?? message.conversation_id,
    }))
    return reply.status(202).send({ ...(isBatch ? { messages: ids } : ids[0]), ...receipt })
  })
  app.post<{ Body: { timeout_ms?: unknown; stream?: unknown } }>('/v1/ask', ({ body }, reply) => {
    const { router } = host.delivery
    const [question, timeoutMs, after] = [
      readQuestion(body),
      readTimeout(body.timeout_ms),
      readAfter(body),
    ]
    if (body.stream !== true) return router.ask(question, timeoutMs, after)
    return streamAnswer(host, reply, question, (asked) =>
      router.ask(asked, timeoutMs ?? timeoutMsMax, after),
    )
  })
  app.get<{ Params: { id: string }; Querystring: { receiver?: unknown } }>(
    '/v1/answers/:id',
    ({ params, query: { receiver } }) =>
      keptAnswer(
        host,
        params.id,
        receiver === undefined ? undefined : readId('receiver', receiver),
      ),
  )
}

/** The conversations in which these messages were accepted, as far as they are on record. */
async function firstConversations(
  host: Host,
  repeated: readonly Message[],
): Promise<ReadonlyMap<Message, string | undefined>> {
  const find = (): Map<Message, string | undefined> =>
    new Map(repeated.map((each) => [each, host.machine.post.records?.get(each)?.conversation]))
  const found = find()
  if (![...found.values()].includes(undefined)) return found
  // This node may not have applied the first yet. The messages are accepted, whether or not it can catch up.
  await host.partition.read(() => 0, { anywhere: true }).catch(() => undefined)
  return find()
}

/** @param id of a message, or of an invocation. @throws ERR_EXPIRED, ERR_NO_ANSWER */
function keptAnswer({ machine: { post } }: Host, id: string, given: string | undefined): Message {
  const ref = given === undefined && !post.known.has(id) ? parseInvocationId(id) : undefined
  const receiver =
    given ?? ref?.address ?? post.known.firstReceiverOf(id) ?? post.records?.withId(id)[0]?.receiver
  const question = { message_id: ref?.message ?? id, receiver: receiver ?? '' }
  const answer = receiver === undefined ? post.ledger.replyTo(id) : post.answerTo(question)
  if (answer !== undefined) return answer
  if (post.hasExpired(question)) throw expired(id)
  throw new CaxtonError('ERR_NO_ANSWER', 404, `there is no answer to ${id} yet`, {
    help: 'POST /v1/invocations/result tells its status, and waits for it',
  })
}

const readAfter = (body: unknown): string | undefined =>
  isRecord(body) && body.after !== undefined ? readId('after', body.after) : undefined

export function readTimeout(given: unknown): number | undefined {
  if (given === undefined || (typeof given === 'number' && given <= timeoutMsMax)) return given
  throw new CaxtonError(
    'ERR_DURATION',
    400,
    `timeout_ms must be a number of milliseconds, at most ${timeoutMsMax}`,
    { help: 'fetch a later reply with GET /v1/answers/ID' },
  )
}
