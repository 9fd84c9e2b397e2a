import type { ServerResponse } from 'node:http'
import { finished } from 'node:stream'
import type { FastifyReply, FastifyRequest } from 'fastify'
import { escapeLineSeparators } from 'clustor/service'

const backlogBytesMax = 1024 * 1024

/** A request as the web standard has it, for libraries that speak only that. */
export function toWebRequest(request: FastifyRequest, { raw: response }: FastifyReply): Request {
  const disconnected = new AbortController()
  const headers = new Headers()
  for (const [name, value] of Object.entries(request.headers)) {
    if (value !== undefined) headers.set(name, Array.isArray(value) ? value.join(', ') : value)
  }
  const url = `http://${request.headers.host ?? 'localhost'}${request.url}`
  const hasBody = request.method === 'POST' && request.body !== undefined
  const webRequest = new Request(url, {
    signal: disconnected.signal,
    method: request.method,
    headers,
    ...(hasBody ? { body: JSON.stringify(request.body) } : {}),
  })
  // A request follows its signal only while something refers to it, as this listener does.
  response.once('close', () => {
    if (!response.writableEnded && !webRequest.signal.aborted) disconnected.abort()
  })
  return webRequest
}

/** Sends what such a library answered: JSON, or a stream of events in JSON. */
export async function sendWebResponse(
  reply: FastifyReply,
  { status, headers, body }: Response,
): Promise<void> {
  reply.hijack()
  // A stream of events may stay silent for long, and its client waits for the head.
  reply.raw.writeHead(status, Object.fromEntries(headers)).flushHeaders()
  if (body === null) reply.raw.end()
  else await pump(body.getReader(), reply.raw).catch(() => reply.raw.destroy())
}

/** The library queues events without a limit while its stream is not read. So all are taken from it at once, and a client that falls
 *  too far behind is disconnected. */
async function pump(
  reader: ReadableStreamDefaultReader<Uint8Array>,
  response: ServerResponse,
): Promise<void> {
  finished(response, () => {
    reader.cancel().catch(() => undefined)
  })
  const decoder = new TextDecoder()
  let backlogBytes = 0
  for (let read = await reader.read(); !read.done; read = await reader.read()) {
    if (!response.writableNeedDrain) backlogBytes = 0
    else if (backlogBytes > backlogBytesMax) throw new Error('the client does not read')
    else backlogBytes += read.value.length
    response.write(escapeLineSeparators(decoder.decode(read.value, { stream: true })))
  }
  response.end()
}
