import { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import type { FastifyReply, FastifyRequest } from 'fastify'

/** A request as the web standard has it, for libraries that speak only that. */
export function toWebRequest(request: FastifyRequest): Request {
  const headers = new Headers()
  for (const [name, value] of Object.entries(request.headers)) {
    if (value !== undefined) headers.set(name, Array.isArray(value) ? value.join(', ') : value)
  }
  const url = `http://${request.headers.host ?? 'localhost'}${request.url}`
  const hasBody = request.method === 'POST' && request.body !== undefined
  return new Request(url, {
    method: request.method,
    headers,
    ...(hasBody ? { body: JSON.stringify(request.body) } : {}),
  })
}

/** Sends what such a library answered, streams included. */
export async function sendWebResponse(
  reply: FastifyReply,
  { status, headers, body }: Response,
): Promise<void> {
  reply.hijack()
  // A stream of events may stay silent for long, and its client waits for the head.
  reply.raw.writeHead(status, Object.fromEntries(headers)).flushHeaders()
  // It fails when the client has gone, which cancels the stream.
  await pipeline(
    body === null ? Readable.from([]) : Readable.fromWeb(body as never),
    reply.raw,
  ).catch(() => undefined)
}
