import type { ServerResponse } from 'node:http'
import { Readable } from 'node:stream'
import type { FastifyInstance, FastifyRequest } from 'fastify'
import { ClustorError } from '../base/errors.js'
import type { AdminApp } from './http.js'

const budgetBytes = 32 * 1024 * 1024
/** A body of this size takes no more memory than its connection, so small requests pass during a flood of large ones. */
const freeBytes = 32 * 1024
/** A handler goes on after its client has left. One that writes its response itself never reports its end. */
const abandonedMs = 30_000

/** Limits the request bodies that the routes of a scope hold in memory to 32 MiB in all, or to a single larger one. A request that
 *  does not fit is refused with ERR_BUSY before its handler runs. */
export function limitBodies(scope: AdminApp): void {
  const app = scope as FastifyInstance
  const budget = new BodyBudget()
  app.addHook('preParsing', (request, reply, payload, done) => {
    if (!isCounted(request)) {
      done(null, payload)
      return
    }
    budget
      .read(request, reply.raw)
      .then((chunks) => done(null, Readable.from(chunks, { objectMode: false })), done)
  })
  app.addHook('onSend', (request, _reply, _payload, done) => {
    budget.release(request)
    done()
  })
}

/** fastify reads neither a body that is declared too large nor that of a GET, whose route may be open to everybody. */
function isCounted(request: FastifyRequest): boolean {
  if (request.method === 'GET' || request.method === 'HEAD') return false
  const { 'content-length': declared, 'transfer-encoding': encoding } = request.headers
  if (declared === undefined) return encoding !== undefined
  return Number(declared) > freeBytes && Number(declared) <= request.routeOptions.bodyLimit
}

/** Counts bytes as they arrive, so that a client cannot take the budget by declaring a body that it never sends. */
class BodyBudget {
  readonly #held = new Map<FastifyRequest, number>()
  #heldBytes = 0

  async read(request: FastifyRequest, response: ServerResponse): Promise<Buffer[]> {
    response.once('close', () => {
      if (response.writableEnded) this.release(request)
      else if (this.#held.has(request)) setTimeout(() => this.release(request), abandonedMs).unref()
    })
    const { bodyLimit } = request.routeOptions
    let chunks: Buffer[] | null = []
    let bytes = 0
    // A refused body is read to its end: most clients see no answer while they are still writing.
    for await (const chunk of request.raw.iterator({
      destroyOnReturn: false,
    }) as AsyncIterable<Buffer>) {
      bytes += chunk.length
      if (chunks !== null && this.#hold(request, bytes)) chunks.push(chunk)
      else chunks = null
      if (bytes > bodyLimit) break
    }
    if (chunks !== null) return chunks
    const message = `the requests under way hold ${budgetBytes} bytes of bodies; send this one again, and fewer at a time`
    throw new ClustorError('ERR_BUSY', message, { fields: { retryAfterMs: 500 } })
  }

  release(request: FastifyRequest): void {
    this.#heldBytes -= this.#held.get(request) ?? 0
    this.#held.delete(request)
  }

  #hold(request: FastifyRequest, bytes: number): boolean {
    if (bytes <= freeBytes) return true
    this.release(request)
    if (this.#held.size > 0 && this.#heldBytes + bytes > budgetBytes) return false
    this.#held.set(request, bytes)
    this.#heldBytes += bytes
    return true
  }
}
