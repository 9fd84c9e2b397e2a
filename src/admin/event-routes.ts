import { jsonLine } from '../base/json-line.js'
import type { Reason } from '../telemetry/explanations.js'
import { streamEvents } from './event-stream.js'
import type { Route } from './route.js'
import type { AdminSubject } from './subject.js'

/** Reasons as they come and go, for whoever wants to hear of them instead of asking. */
export function eventRoutes({ why }: AdminSubject): readonly Route[] {
  return [
    {
      method: 'get',
      path: '/v1/events',
      role: 'observer',
      summary: 'Server-sent events: `began` and `ended`, each with a reason.',
      handle: (_, reply) => {
        let known: readonly Reason[] = []
        streamEvents(reply, async () => {
          const before = known
          known = await why.reasons()
          return eventsOf('began', known, before) + eventsOf('ended', before, known)
        })
        reply.raw.write(': reasons that are present come first\n\n')
      },
    },
  ]
}

/** An event for each of the reasons that is not among the others. */
function eventsOf(event: string, reasons: readonly Reason[], others: readonly Reason[]): string {
  const keys = new Set(others.map(keyOf))
  return reasons
    .filter((reason) => !keys.has(keyOf(reason)))
    .map((reason) => `event: ${event}\ndata: ${jsonLine(reason)}\n\n`)
    .join('')
}

const keyOf = ({ code, subject }: Reason): string => `${code} ${subject}`
