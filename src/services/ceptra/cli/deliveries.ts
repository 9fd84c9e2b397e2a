import { Command } from 'commander'
import { jsonLine } from 'clustor/service'
import { toCloudEvent } from '../delivery/messages.js'
import type { Delivery } from '../delivery/queries.js'
import type { PartitionView, Queries } from '../partition/queries.js'
import { countUpTo } from './arguments.js'
import { counted, describeEvent, shown } from './describe.js'
import type { ServerOptions } from './server.js'
import { clientOf, withServer } from './server.js'

/** `undelivered`: the alerts that a sink refused, or that were dropped while they waited. */
export function undeliveredCommand(): Command {
  const command = new Command('undelivered')
    .description('list the latest alerts that a sink refused, or that were dropped before delivery')
    .option('-n, --limit <count>', 'number of alerts', countUpTo(2_000), 20)
    .option('--json', 'print NDJSON; `event` is the CloudEvent')
  return withServer(command).action(
    async (options: ServerOptions & { limit: number; json?: true }) => {
      const path = `/v1/undelivered?limit=${options.limit}`
      const list = await clientOf(options).get<ReturnType<Queries['undelivered']>>(path)
      for (const { derived, ...rest } of list) {
        console.log(
          options.json
            ? jsonLine({ ...rest, event: toCloudEvent(derived.event) })
            : `${describeEvent(derived.event)}\n  ${describeDelivery(rest)}`,
        )
      }
      if (list.length === 0 && !options.json) console.log('no alert was refused or dropped')
    },
  )
}

/** The lines of `why` that say which sinks have an alert. */
export function printDeliveries(deliveries: readonly Delivery[]): void {
  for (const delivery of deliveries) console.log(describeDelivery(delivery))
}

/** The lines of `status` about the sinks of a partition. */
export function describeSinks({ sinks, setAside, dropped }: PartitionView): string[] {
  const lines = sinks.map((sink) => {
    const counts = [
      `${sink.backlog} waiting`,
      ...(sink.refused > 0 ? [`${sink.refused} refused`] : []),
      ...(sink.dropped > 0 ? [`${sink.dropped} dropped`] : []),
    ]
    const problem = sink.problem === null ? '' : `; ${shown(sink.problem)}`
    return `sink ${shown(sink.key)}${sink.draining ? ' (bundle removed)' : ''}: ${counts.join(', ')}${problem}`
  })
  if (setAside + dropped === 0) return lines
  return [
    ...lines,
    `not delivered: ${counted(setAside, 'alert')} refused, ${dropped} dropped; see \`ceptra undelivered\``,
  ]
}

const describeDelivery = ({ sink, state, reason }: Delivery): string =>
  `sink ${shown(sink)}: ${state}${reason === null ? '' : ` (${shown(reason)})`}`
