import { setTimeout as pause } from 'node:timers/promises'
import type { AdminReply } from './http.js'

const periodMs = 1_000

/** Answers with server-sent events: what `next` gives, now and once a second, until the reader leaves or `next` fails. */
export function streamEvents(reply: AdminReply, next: () => Promise<string>): void {
  const { raw: response } = reply.hijack()
  response.setHeader('content-type', 'text/event-stream').setHeader('cache-control', 'no-store')
  response.flushHeaders()
  const send = async (): Promise<void> => {
    while (!response.destroyed) {
      const round = pause(periodMs, undefined, { ref: false })
      // A reader that is slower than the clock misses some rounds.
      if (!response.writableNeedDrain) response.write(await next())
      await round
    }
  }
  send().catch(() => response.end())
}
