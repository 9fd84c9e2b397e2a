import type { HttpResponse } from 'clustor/service'
import { warningsHeader } from 'clustor/service'
import type { FastifyReply, FastifyRequest } from 'fastify'
import { CratonError } from '../../core/errors.js'
import type { Member } from '../cluster/members.js'
import type { Peers } from '../cluster/peers.js'
import type { Services } from '../services.js'

const leaderMs = 5000
/** A migration may take so long. A leader that is gone is noticed by the election of the next one. */
const forwardMs = 600_000
/** The headers that say what a body means, and which trace it is part of. The caller was let in here. */
const handedOn = /^(content-type$|traceparent$|ce-)/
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
      const deposed = new AbortController()
      const watch = setInterval(() => {
        if (replica.leadership().leader !== leader) deposed.abort()
      }, leaderMs)
      await forward(peers, member, reply, deposed.signal).finally(() => {
        clearInterval(watch)
      })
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
  reply: FastifyReply,
  signal: AbortSignal,
): Promise<void> {
  const { method, url, headers, body } = reply.request
  const kept = Object.entries(headers).filter(([name]) => handedOn.test(name))
  let answer: HttpResponse
  try {
    answer = await peers.call(leader, url, {
      method,
      headers: {
        [forwardedHeader]: '1',
        ...Object.fromEntries(kept.map(([name, value]) => [name, String(value)])),
      },
      signal,
      timeoutMs: forwardMs,
      ...(body instanceof Buffer ? { body } : {}),
    })
  } catch (error) {
    const what = signal.aborted ? 'was replaced' : `does not answer (${(error as Error).message})`
    const message = `the leader at ${leader.apiAddress} ${what}; the request may have taken effect`
    throw new CratonError('unavailable', message, { outcome: 'unknown' }, { cause: error })
  }
  const warnings = answer.headers[warningsHeader]
  if (warnings !== undefined) reply.raw.setHeader(warningsHeader, warnings)
  await reply
    .status(answer.status)
    .type(answer.headers['content-type'] ?? 'application/json')
    .send(await answer.text())
}
