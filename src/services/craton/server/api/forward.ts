import type { FastifyReply, FastifyRequest } from 'fastify'
import type { Answer } from '../../client/transport.js'
import { CratonError } from '../../core/errors.js'
import type { Member } from '../cluster/members.js'
import type { Peers } from '../cluster/peers.js'
import type { Services } from '../services.js'

const leaderMs = 5000
const forwardMs = 30_000
/** Says that a request was handed on once: two nodes that take each other for the leader do not play ball. */
const forwardedHeader = 'x-craton-forwarded'

/** Hands a request on when another node leads. Waits a moment when nobody does. @throws unavailable. */
export async function toLeader(
  { replica, members, peers }: Services,
  request: FastifyRequest,
  reply: FastifyReply,
): Promise<void> {
  const deadline = Date.now() + leaderMs
  for (;;) {
    const { role, leader } = replica.leadership()
    if (role === 'leader') return
    const member = members.byName(leader)
    if (member !== undefined && request.headers[forwardedHeader] === undefined) {
      await forward(peers, member, request, reply)
      return
    }
    if (Date.now() > deadline) {
      throw new CratonError('unavailable', 'no node leads at the moment; try again', {
        outcome: 'not-applied',
      })
    }
    await replica.changed(100)
  }
}

async function forward(
  peers: Peers,
  leader: Member,
  request: FastifyRequest,
  reply: FastifyReply,
): Promise<void> {
  const { method, url, headers, body } = request
  let answer: Answer
  try {
    answer = await peers.call(leader, url, {
      method,
      headers: {
        [forwardedHeader]: '1',
        'content-type': headers['content-type'] ?? 'application/json',
        ...(headers.authorization === undefined ? {} : { authorization: headers.authorization }),
      },
      timeoutMs: forwardMs,
      ...(typeof body === 'string' ? { body } : {}),
    })
  } catch (error) {
    const message = `the leader at ${leader.apiAddress} does not answer; the request may have taken effect`
    throw new CratonError('unavailable', message, { outcome: 'unknown' }, { cause: error })
  }
  await reply
    .status(answer.status)
    .type(answer.headers['content-type'] ?? 'application/json')
    .send(await answer.text())
}
