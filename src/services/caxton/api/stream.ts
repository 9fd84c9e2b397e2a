import { Readable } from 'node:stream'
import type { FastifyReply } from 'fastify'
import { jsonLine } from 'clustor/service'

/** Sends rows as they come, a line of JSON each. What goes wrong in the middle is the last line. */
export function streamRows(reply: FastifyReply, rows: AsyncIterable<unknown>): FastifyReply {
  return reply.type('application/x-ndjson').send(Readable.from(linesOf(rows)))
}

async function* linesOf(rows: AsyncIterable<unknown>): AsyncGenerator<string> {
  try {
    for await (const row of rows) yield `${jsonLine(row)}\n`
  } catch (error) {
    const { code, message, help } = error as Error & { code?: string; help?: string }
    yield `${jsonLine({ code: code ?? 'ERR_INTERNAL', error: message, help })}\n`
  }
}
