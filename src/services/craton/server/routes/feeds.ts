/** Events as they come: server-sent events. */
import type { ServerResponse } from 'node:http'
import type { CratonError } from '../../core/errors.js'
import { originHeader } from '../../core/origin.js'
import type { EventQuery } from '../events/reader.js'
import type { Services } from '../services.js'

const pageEvents = 100

/** Sends events until the client goes, or the one stream that it follows is erased. */
export async function follow(
  { reader, replica }: Services,
  response: ServerResponse,
  tenant: number,
  query: EventQuery,
): Promise<void> {
  response.writeHead(200, {
    'content-type': 'text/event-stream',
    'cache-control': 'no-store',
    [originHeader]: replica.origin,
  })
  response.write(': following\n\n')
  let position = query.after
  while (!response.closed) {
    const page = await reader.events(tenant, { ...query, after: position, limit: pageEvents })
    for (const event of page.events) {
      response.write(`id: ${event.position}\ndata: ${JSON.stringify(event)}\n\n`)
    }
    position = page.next
    const erased =
      query.stream === undefined ? null : await reader.erasedError(tenant, query.stream)
    if (erased !== null) {
      endWith(response, erased)
      return
    }
    if (response.writableNeedDrain) await drained(response)
    else if (position >= replica.log.size - 1) {
      await replica.log.changed.next(15_000)
      // Proxies and clients end connections that are silent for long.
      if (page.events.length === 0) response.write(':\n\n')
    }
  }
}

/** `CratonClient` takes every line that begins with `data: ` for an event. Without the optional space it skips this one,
 *  reconnects, and gets the same error as a response. */
function endWith(response: ServerResponse, { code, message, fields }: CratonError): void {
  response.end(`event: ${code}\ndata:${JSON.stringify({ ...fields, code, detail: message })}\n\n`)
}

/** A client that reads slowly is waited for, or gone. */
const drained = (response: ServerResponse): Promise<void> =>
  new Promise((resolve) => {
    const resume = (): void => {
      response.off('drain', resume).off('close', resume)
      resolve()
    }
    response.on('drain', resume).on('close', resume)
  })
