import type { FastifyInstance } from 'fastify'
import { CaxtonError } from '../base/errors.js'
import type { Host } from '../host/host.js'
import { readMessage } from '../messages/intake.js'
import type { GivenMessage } from '../messages/intake.js'
import type { Message, Refusal } from '../state/types.js'

const askTimeoutMs = 60_000

/** Messages from outside: sent, or asked and waited for. */
export function messageRoutes(host: Host, app: FastifyInstance): void {
  app.post<{ Body: GivenMessage | { messages: GivenMessage[] } }>(
    '/v1/messages',
    async ({ body }, reply) => {
      const given = 'messages' in body ? body.messages : [body]
      const messages = given.map(readMessage)
      const queued = await deliverOrQueue(host, messages)
      const ids = messages.map(({ message_id, conversation_id }) => ({
        message_id,
        conversation_id,
      }))
      return reply
        .status(202)
        .send({ ...('messages' in body ? { messages: ids } : ids[0]), ...queued })
    },
  )
  app.post<{ Body: GivenMessage & { timeout_ms?: number } }>('/v1/ask', ({ body }) =>
    ask(host, body, body.timeout_ms),
  )
  app.get<{ Params: { id: string } }>('/v1/answers/:id', async ({ params }) => {
    const answer = await host.answerTo(params.id, 0)
    if (answer !== null) return answer
    throw new CaxtonError('ERR_NO_ANSWER', 404, `there is no answer to ${params.id} yet`)
  })
}

/** Sends a message and waits for its answer.
 *  @throws ERR_NO_ANSWER when none came in time; it can be fetched later under the message's id. */
export async function ask(
  host: Host,
  given: GivenMessage,
  timeoutMs = askTimeoutMs,
): Promise<Message> {
  const message = readMessage({ ...given, ask: true })
  await deliver(host, [message])
  const answer = await host.answerTo(message.message_id, timeoutMs)
  if (answer !== null) return answer
  throw new CaxtonError(
    'ERR_NO_ANSWER',
    504,
    `${message.receiver} has not answered within ${timeoutMs} ms`,
    { help: `GET /v1/answers/${message.message_id} later, or look at \`caxton agent list\`` },
  )
}

/** Without a majority the messages wait on this node's disk, and are sent when the cluster is whole again. */
async function deliverOrQueue(
  host: Host,
  messages: readonly Message[],
): Promise<{ queued?: true; outbox_id?: number }> {
  const { values } = host.config
  const queues = values['coordination.partition.queue_writes']
  const timeoutMs = values['coordination.partition.detection_timeout']
  if (!queues || host.lease.isFresh(timeoutMs)) {
    try {
      await deliver(host, messages)
      return {}
    } catch (error) {
      if (!queues || (error as CaxtonError).code !== 'ERR_NO_LEADER') throw error
    }
  }
  if (host.outbox.isFull) throw refused('queue-full', 'the outbox of this node', null)
  return { queued: true, outbox_id: await host.outbox.add(messages) }
}

/** @throws the first refusal; what was taken before it stays taken, and the same ids may be sent again. */
async function deliver(host: Host, messages: readonly Message[]): Promise<void> {
  const { answer } = await host.proposals.propose({ kind: 'send', at: Date.now(), messages })
  if (answer.kind !== 'sent') return
  const position = answer.refused.findIndex((why) => why !== null && why !== 'duplicate')
  const refusal = answer.refused[position]
  if (refusal !== null && refusal !== undefined) {
    throw refused(refusal, messages[position]?.receiver ?? '', { position })
  }
}

function refused(refusal: Refusal, receiver: string, details: unknown): CaxtonError {
  const [status, message, help] = refusals[refusal]
  return new CaxtonError(refusal, status, `${receiver}: ${message}`, { help, details })
}

/** What a refusal means to a caller. */
const refusals: Readonly<Record<Refusal, readonly [number, string, string]>> = {
  'agent-not-found': [404, 'there is no such agent', 'see `caxton agent list`'],
  'queue-full': [503, 'its mailbox is full', 'try again, or see `caxton queue stats`'],
  'breaker-open': [503, 'the circuit breaker is open', 'see `caxton circuit-breaker status`'],
  shed: [503, 'the cluster sheds load', 'try again later'],
  duplicate: [409, 'this message id was taken before', 'nothing is to be done'],
}
