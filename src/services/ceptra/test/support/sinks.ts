import { once } from 'node:events'
import { createServer } from 'node:http'
import type { IncomingHttpHeaders, IncomingMessage, ServerResponse } from 'node:http'
import { createServer as createSecureServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import type { ExecutionContext } from 'ava'
import type { DerivedEvent } from '../../engine/outbox.js'

/** A bundle whose rule matches every event, with a lane for each `user`. `sinks` are the options of `out0`, `out1`, … */
export const noteBundle = (
  sinks: readonly object[],
  { name = 'notes', version = 1, rule = {}, label = 'user' } = {},
): string =>
  JSON.stringify({
    bundle: { name, def_version: version },
    workflow: {
      name,
      phases: [
        { name: 'feed', type: 'source.events', options: { labels: { [label]: 'payload.user' } } },
        {
          name: 'rules',
          type: 'classify.cel',
          options: {
            rules: [
              { name: 'note', when: 'true', emit: { payload: { note: 'payload.note' } }, ...rule },
            ],
          },
        },
        ...sinks.map((options, at) => ({
          name: `out${at}`,
          type: 'sink.http',
          options: { channel: 'alerts', ...options },
        })),
      ],
    },
  })

let made = 0

/** An event for each text, as lines. */
export const notes = (texts: readonly string[], fields: object = {}): string[] =>
  texts.map((note) => JSON.stringify({ id: `n${made++}`, user: 'u', note, ...fields }))

export interface Received {
  readonly url: string
  readonly headers: IncomingHttpHeaders
  readonly body: string
  readonly atMs: number
}

/** A status, then headers and a body; null hangs up. */
type Reply = readonly [number, Record<string, string>?, string?] | null

/** A receiver whose replies a test chooses. */
export class Webhook {
  url = ''
  reply: (request: Received) => Reply = () => [200]
  readonly requests: Received[] = []
  /** Of the requests that got a 2xx. */
  readonly accepted: DerivedEvent[] = []

  static async start(t: ExecutionContext, tls?: { cert: Buffer; key: Buffer }): Promise<Webhook> {
    const webhook = new Webhook()
    const listener = (request: IncomingMessage, response: ServerResponse): void => {
      webhook.#handle(request, response).catch(() => response.destroy())
    }
    const server = tls === undefined ? createServer(listener) : createSecureServer(tls, listener)
    await once(server.listen(0, '127.0.0.1'), 'listening')
    t.teardown(() => {
      server.closeAllConnections()
      server.close()
    })
    webhook.url = `${tls ? 'https' : 'http'}://127.0.0.1:${(server.address() as AddressInfo).port}`
    return webhook
  }

  get notes(): unknown[] {
    return this.accepted.map(({ data }) => data['note'])
  }

  async #handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { url = '', headers } = request
    const received = { url, headers, body: await text(request), atMs: performance.now() }
    this.requests.push(received)
    const reply = this.reply(received)
    if (reply === null) throw new Error('hang up')
    const [status, replyHeaders, body] = reply
    if (status < 300) this.accepted.push(...[JSON.parse(received.body) as DerivedEvent].flat())
    response.writeHead(status, replyHeaders).end(body)
  }
}
